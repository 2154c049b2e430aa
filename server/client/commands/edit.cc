// `cairn edit`: opens a value in the user's editor, and saves it if nobody else has changed it
// meanwhile.
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <string>

#include <sys/wait.h>
#include <unistd.h>

#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/base/temporary_file.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/documents/syntax_check.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/terminal/value_text.h"

namespace cairn::client {
namespace {

// Returns the exit status of the editor.
int run_editor(const std::string& path) {
    const char* editor = std::getenv("VISUAL");
    editor = editor != nullptr && *editor != '\0' ? editor : std::getenv("EDITOR");
    const std::string command = std::string(editor != nullptr && *editor != '\0' ? editor : "vi") +
                                " " + server::shell_word(path);
    const int status = std::system(command.c_str());  // NOLINT(concurrency-mt-unsafe)
    return WIFEXITED(status) ? WEXITSTATUS(status) : 1;
}

// Runs the editor on `path`, and returns the edited content. `bytes` is the original content.
std::string edit_in_file(const std::string& bytes, const std::string& path) {
    if (run_editor(path) != 0) {
        throw Failure("the editor failed, so nothing was changed");
    }
    std::string edited = value_or_throw(read_file(path, sendable_bytes_max()));
    // Editors end the last line, also where it had no end.
    if (edited.ends_with('\n') && !bytes.ends_with('\n')) {
        edited.pop_back();
    }
    return edited;
}

class EditCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(
            app,
            "Uses $VISUAL, $EDITOR or vi, and keeps the expiry and the lease. Saves only if\n"
            "nobody else has changed the value meanwhile.\n\n");
        add_name(app, name_);
        add_comment(app, comment_);
        add_validate(app, validates_);
        add_diff(app);
    }

    bool writes() const override { return true; }

    int run(Session& session) override {
        const auto before = call(session.endpoints, GetValue{name_});
        const bool is_new = before.status() == exit_not_found;
        if (!before && !is_new) {
            return fail(session, before.asked);
        }
        const std::uint64_t index = before->value.index;
        std::string path;
        if (!server::create_temporary_file(path).is_open()) {
            throw Failure(system_error(path));
        }
        const std::string kept = "; your text is in " + path;
        // A lost terminal ends the editor, and this process then removes the file or names it.
        if (std::signal(SIGHUP, [](int /*signal*/) {}) == SIG_IGN) {
            std::signal(SIGHUP, SIG_IGN);
        }
        std::string edited;
        try {
            edited = edit_and_check(before->value.bytes, path);
        } catch (const Failure& failure) {
            const auto left = read_file(path, sendable_bytes_max());
            const bool is_removed =
                left && *left == before->value.bytes && ::unlink(path.c_str()) == 0;
            throw Failure(failure.what() + (is_removed ? "" : kept));
        }
        if (edited == before->value.bytes) {
            ::unlink(path.c_str());
            Json same = with_bytes("name", name_);
            same.update({{"index", index}, {"changed", false}});
            return printed(session.json ? json_line(same.dump()) : "not changed\n");
        }
        const auto saved =
            call(session.endpoints, PutValue{.name = name_,
                                             .bytes = edited,
                                             .keep_expiry = !is_new,
                                             .create = is_new,
                                             .if_match = is_new ? "" : std::to_string(index),
                                             .comment = comment_});
        if (!saved) {
            std::string reason = saved.asked.verdict.reason;
            if (reason.ends_with('.')) {
                reason.pop_back();
            }
            return fail(
                session, saved.asked,
                (saved.status() == exit_condition
                     ? server::in_quotes(name_) + " was changed by somebody else or has expired"
                     : reason) +
                    kept);
        }
        ::unlink(path.c_str());
        return report_response(session, saved.asked,
                               put_text(saved, !is_new, session.shows_values));
    }

    std::string edit_and_check(const std::string& bytes, const std::string& path) const {
        if (const std::string fault = write_file(path, bytes); !fault.empty()) {
            throw Failure(fault);
        }
        while (true) {  // each round waits for the user's answer
            std::string edited = edit_in_file(bytes, path);
            const auto error =
                edited != bytes ? find_syntax_error(name_, edited, bytes) : std::nullopt;
            if (!error) {
                return edited;
            }
            complain((validates_ ? "" : "warning: ") + *error);
            const std::optional<std::string> reply =
                can_prompt()
                    ? prompt(validates_ ? "Edit again? [Y/n]"
                                        : "Edit again? With n, it is saved as it is. [Y/n]")
                    : "n";
            if (!reply || reply->starts_with('n') || reply->starts_with('N')) {
                if (validates_ || !reply) {
                    throw Failure("nothing was changed");
                }
                return edited;
            }
        }
    }

    std::string name_;
    std::string comment_;
    bool validates_ = false;
};

}  // namespace

void add_edit_commands(CommandSet& commands) {
    commands.add<EditCommand>("Values", "edit", "Change a value in your editor");
}

}  // namespace cairn::client
