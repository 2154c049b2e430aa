#include "server/client/edit.h"

#include <cstdlib>
#include <optional>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>
#include <sys/wait.h>
#include <unistd.h>

#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/client/expiry.h"
#include "server/client/failure.h"
#include "server/client/output.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

// The exit status of the editor.
int run_editor(const std::string& path) {
    const char* editor = std::getenv("VISUAL");
    editor = editor != nullptr && *editor != '\0' ? editor : std::getenv("EDITOR");
    const std::string command = std::string(editor != nullptr && *editor != '\0' ? editor : "vi") +
                                " " + server::shell_word(path);
    const int status = std::system(command.c_str());  // NOLINT(concurrency-mt-unsafe)
    return WIFEXITED(status) ? WEXITSTATUS(status) : 1;
}

// What the user makes of `bytes` in the file `path`.
server::ParseResult<std::string> edit_in_file(const std::string& bytes, const std::string& path) {
    if (std::string fault = write_file(path, bytes); !fault.empty()) {
        return server::parse_error(std::move(fault));
    }
    if (run_editor(path) != 0) {
        return server::parse_error("the editor failed, so nothing was changed");
    }
    server::ParseResult<std::string> edited = read_file(path, sendable_bytes_max());
    // Editors end the last line, also where it had no end.
    if (edited && edited->ends_with('\n') && !bytes.ends_with('\n')) {
        edited->pop_back();
    }
    return edited;
}

// `index` 0: there was no value.
Asked save_edited(Options options, std::uint64_t index, const std::string& bytes,
                  Endpoints& endpoints) {
    if (index != 0) {
        options.if_match = std::to_string(index);
        return rewrite_value(std::move(options), bytes, endpoints);
    }
    options.verb = Verb::set;
    options.create = true;
    options.idempotency_key = new_idempotency_key();
    return endpoints.ask(make_question(options, bytes), Repeat::keyed);
}

}  // namespace

int edit_value(const Options& options, Endpoints& endpoints) {
    const Asked asked =
        endpoints.ask(make_question({.verb = Verb::get, .json = true, .name = options.name}, {}),
                      Repeat::harmless);
    const bool is_new = asked.verdict.exit_status == exit_not_found;
    if (asked.verdict.exit_status != exit_done && !is_new) {
        return fail(options, asked);
    }
    const Json before = parse_json(asked.reply.body);
    const std::uint64_t index = is_new ? 0 : number_of(before, "index");
    const std::optional<std::string> old_bytes = is_new ? "" : value_bytes(before);
    if (!old_bytes) {
        return foreign_answer(asked);
    }
    const char* const directory = std::getenv("TMPDIR");
    std::string path =
        std::string(directory == nullptr || *directory == '\0' ? "/tmp" : directory) +
        "/cairn-XXXXXX";
    const int file = ::mkstemp(path.data());  // only for its owner
    if (file < 0) {
        complain(system_error(path));
        return exit_refused;
    }
    ::close(file);
    const std::string kept = "; your text is in " + path;
    const server::ParseResult<std::string> edited = edit_in_file(*old_bytes, path);
    if (!edited) {
        complain(edited.error().text + kept);
        return exit_refused;
    }
    if (*edited == *old_bytes) {
        ::unlink(path.c_str());
        Json same = with_bytes("name", options.name);
        same.update({{"index", index}, {"changed", false}});
        return printed(options.json ? json_line(same.dump()) : "not changed\n");
    }
    const Asked saved = save_edited(options, index, *edited, endpoints);
    if (saved.verdict.exit_status != exit_done) {
        std::string reason = saved.verdict.reason;
        if (reason.ends_with('.')) {
            reason.pop_back();
        }
        return fail(
            options, saved,
            (saved.verdict.exit_status == exit_condition
                 ? server::in_quotes(options.name) + " was changed by somebody else or has expired"
                 : reason) +
                kept);
    }
    ::unlink(path.c_str());
    return printed(options.json ? json_line(saved.reply.body)
                                : written_text(is_new ? Verb::set : Verb::update,
                                               saved.reply.status, parse_json(saved.reply.body)));
}

}  // namespace cairn::client
