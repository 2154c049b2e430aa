// `cairn import`.
#include "server/client/import/import.h"

#include <filesystem>

#include "server/client/commands/command.h"
#include "server/client/documents/document.h"

namespace cairn::client {
namespace {

class ImportCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_option(app, "FILE", "", options_.file, any_text,
                   "File to read; - or nothing reads standard input");
        add_option(app, "PREFIX", "", options_.prefix, any_text,
                   "Put the values into this folder, such as app/");
        add_choice(app, "--format", "cairn|consul|etcd|env|properties|json|yaml|toml",
                   options_.format,
                   "Format of the file\n[default found from the content and the extension]");
        add_option(app, "--prefix", "PREFIX", options_.prefix, any_text, "The same as PREFIX")
            .excludes("PREFIX");
        add_option(app, "--strip-prefix", "PREFIX", options_.stripped_prefix, any_text,
                   "Remove this from the start of the names in the file, such as /app/");
        add_profiles(app, options_.profiles);
        app.add_flag("--replace", options_.replace,
                     "Also replace values that exist; cairn sync FILE --prune also\ndeletes "
                     "removed ones\n[default keep them]");
        add_comment(app, options_.comment);
        app.add_flag("--dry-run", options_.dry_run,
                     "Check the file and show what would change, but write nothing");
    }

    void check(const CLI::App& app) override {
        // The likely cause is a pattern such as *.yaml.
        std::error_code unknown;  // then it isn't a file
        reject_if(
            app.count("PREFIX") > 0 && !extension_of(options_.prefix).empty() &&
                std::filesystem::is_regular_file(options_.prefix, unknown),
            "PREFIX: is a second file; import one at a time, or add a slash if you mean a folder");
        check_name("PREFIX", options_.prefix, true);
        options_.prefix = as_folder(options_.prefix);
        options_.json = is_json();
    }

    bool writes() const override { return !options_.dry_run; }

    int run(Session& session) override { return import_values(options_, session); }

    ImportOptions options_;
};

}  // namespace

void add_import_commands(CommandSet& commands) {
    commands.add<ImportCommand>(
        "Files and programs", "import",
        "Set values from a file of settings, or from an export of Cairn, Consul or etcd");
}

}  // namespace cairn::client
