// `cairn export`.
#include <utility>

#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/documents/nested_values.h"
#include "server/client/files/export_folder.h"
#include "server/client/files/folder_options.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/listing.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

void warn_if_leases_are_missing(Endpoints& endpoints) {
    // Reads show leases since the release that has `keep_expiry`.
    const server::HttpReply api = endpoints.client().ask(
        endpoints.current(), {.target = "/openapi.json"}, {.timeout = endpoints.attempt()});
    if (api.failure.empty() && api.status == 200 &&
        api.body.find("keep_expiry") == std::string::npos) {
        complain(endpoints.current().text() +
                 " is too old to export leases; tied values are exported without them");
    }
}

class ExportCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_prefix(app, request_.prefix, "Export only names that start with this");
        add_moment(app, "--at", request_.at, at_help);
        add_option(app, "--dir", "DIR", folder_.directory, server::parse_path,
                   "Write each value to a file in this folder, as cairn sync reads them");
        add_choice(app, "--format", "json|yaml", format_,
                   "Write the folder as one nested document");
        add_option(
            app, "--output,-o", "FILE", output_, server::parse_path,
            "Replace this file with that document, atomically. Its extension\ngives the format");
        app.add_flag("--strings", as_strings_,
                     "Write numbers, true and false as strings too, except within lists");
        app.get_option("--dir")->excludes("--format", "--output", "--strings");
        add_defaults(app, defaults_);
        add_exclude(app, folder_);
        app.get_option("--exclude")->needs("--dir");
        app.add_flag("--prune", folder_.prune, "Also delete files that have no value")
            ->needs("--dir");
        app.add_flag("--allow-empty", folder_.allow_empty,
                     "Prune, or replace --output, even if there are no values");
        app.add_flag("--dry-run", folder_.dry_run,
                     "Only show the changes; exit status 4 if there are any");
    }

    void check(const CLI::App& /*app*/) override {
        syntax_ = syntax_of_extension(format_.empty() ? extension_of(output_) : "." + format_);
        reject_if(
            !output_.empty() && (!syntax_ || syntax_ == Syntax::toml),
            "--output: the name doesn't end in .json, .yaml or .yml; add --format json or yaml");
        reject_if(as_strings_ && !syntax_, "--strings requires --format or --output");
        reject_if(!defaults_.empty() && !is_folder(),
                  "--defaults requires --format, --output or --dir");
        reject_if(folder_.allow_empty && !folder_.prune && output_.empty(),
                  "--allow-empty requires --prune or --output");
        reject_if(folder_.dry_run && folder_.directory.empty() && output_.empty(),
                  "--dry-run requires --dir or --output");
        std::error_code unknown;  // export_folder() reports a path that it can't use
        reject_if(!output_.empty() && !is_standard_output(output_) &&
                      (output_.ends_with('/') ||
                       std::filesystem::is_other(std::filesystem::status(output_, unknown))),
                  "--output: needs a regular file; without the option, the document is printed");
        prefixes_ = folders_by_precedence(request_.prefix, defaults_);
        folder_.prefix = prefixes_.front();
        check_exclude_patterns(folder_);
    }

    bool is_folder() const { return syntax_ || !folder_.directory.empty(); }

    std::optional<CurlRequest> curl_request() const override {
        return is_folder() ? std::nullopt : std::optional(CurlRequest{request_.http()});
    }

    int run(Session& session) override {
        if (!is_folder()) {
            for_each_page(request_, session,
                          [](const Json& values, bool) { print_or_throw(json_lines(values)); });
            warn_if_leases_are_missing(session.endpoints);
            return exit_done;
        }
        std::vector<StoredValues> folders = read_folders(prefixes_, request_.at, session);
        // The defaults would hide a misspelled prefix from the checks for an empty folder.
        std::error_code unknown;  // export_folder() reports a path that it can't use
        if (folders.size() > 1 && folders.front().empty() && !folder_.allow_empty &&
            (folder_.prune || std::filesystem::is_regular_file(output_, unknown)) &&
            !is_standard_output(output_)) {
            throw Failure("there are no values under " + server::in_quotes(folder_.prefix) +
                          "; to keep only the defaults, add --allow-empty");
        }
        StoredValues values;
        for (std::size_t i = 0; i < folders.size(); ++i) {
            if (folders[i].empty() && (syntax_ || folders.size() > 1)) {
                complain("there are no values under " + server::in_quotes(prefixes_[i]));
            }
            values.merge(folders[i]);
        }
        return syntax_ ? export_document(std::move(values), *syntax_, session)
                       : export_folder(folder_, std::move(values), session);
    }

    int export_document(StoredValues values, Syntax syntax, Session& session) {
        std::string text = value_or_throw(
            nested_text(bytes_of(std::move(values)), folder_.prefix, syntax, as_strings_));
        if (output_.empty() || is_standard_output(output_)) {
            return printed(text);
        }
        // The likely cause is a misspelled prefix, or a cluster without its data.
        if (text == "{}\n" && !folder_.allow_empty) {
            throw Failure("nothing was written; to write an empty document, add --allow-empty");
        }
        std::error_code unknown;  // export_folder() reports a path that it can't use
        folder_.choose_file(std::filesystem::is_symlink(output_, unknown)
                                ? std::filesystem::weakly_canonical(output_, unknown)
                                : std::filesystem::path(output_));
        StoredValues file;
        file[std::filesystem::path(folder_.file).filename()].bytes = std::move(text);
        folder_.prefix.clear();
        return export_folder(folder_, std::move(file), session);
    }

    ListValues request_;
    FolderOptions folder_;
    std::vector<std::string> defaults_;
    std::vector<std::string> prefixes_;  // see folders_by_precedence()
    std::string format_;
    std::string output_;
    std::optional<Syntax> syntax_;  // set for a nested document
    bool as_strings_ = false;
};

}  // namespace

void add_export_commands(CommandSet& commands) {
    commands.add<ExportCommand>(
        "Files and programs", "export",
        "Print values for cairn import, or write them to files or one document");
}

}  // namespace cairn::client
