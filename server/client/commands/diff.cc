// `cairn diff`.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/base/printable.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/values/change.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

// Locks belong to the programs that hold them, so they are no part of a folder's settings.
void drop_locks(StoredValues& values) {
    std::erase_if(values, [](const auto& entry) { return entry.second.is_lock; });
}

// Returns the changes that would turn the first values into the second, by name.
std::vector<FileChange> differences(const StoredValues& before, const StoredValues& after) {
    std::vector<FileChange> changes;
    for (const auto& [rest, value] : before) {
        const auto other = after.find(rest);
        if (other == after.end()) {
            changes.push_back({rest, value.bytes, std::nullopt});
        } else if (other->second.bytes != value.bytes) {
            changes.push_back({rest, value.bytes, other->second.bytes});
        } else if (other->second.expires != value.expires) {
            changes.push_back({rest, value.bytes, value.bytes,
                               value.expires ? " (loses its expiry)" : " (gets an expiry)"});
        } else if (other->second.lease != value.lease) {
            changes.push_back({rest, value.bytes, value.bytes, " (changes its lease)"});
        } else if (fsm::are_different(value.type, other->second.type)) {
            changes.push_back({rest, value.bytes, value.bytes, " (gets another type)"});
        }
    }
    for (const auto& [rest, value] : after) {
        if (!before.contains(rest)) {
            changes.push_back({rest, std::nullopt, value.bytes});
        }
    }
    std::ranges::sort(changes, {}, &FileChange::rest);
    return changes;
}

class DiffCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(app, std::string("Prints the changes that would turn A into B, and exits with "
                                     "status 4 if there\nare any. Locks are left out.\n\n") +
                             moment_help);
        add_option(app, "A", "", first_, any_text, "Folder, such as staging/").required();
        CLI::Option& second = add_option(app, "B", "", second_, any_text, "Another folder");
        add_moment(app, "--at", moment_, "Compare A at this moment with A now").excludes(&second);
        app.add_flag("--keys-only", is_keys_only_, "Print only the names");
    }

    void check(const CLI::App& app) override {
        reject_if(app.count("B") == 0 && moment_.empty(), "B: is required, unless you use --at");
        check_name("A", first_, false);
        if (moment_.empty()) {
            check_name("B", second_, false);
        }
    }

    int run(Session& session) override {
        const std::string first = as_folder(first_);
        const std::string second = moment_.empty() ? as_folder(second_) : first;
        std::vector<StoredValues> folders = moment_.empty()
                                                ? read_folders({first, second}, "", session)
                                                : read_folders({first}, moment_, session);
        if (!moment_.empty()) {
            folders.push_back(read_stored_values({first}, session));
        }
        // Two mistyped folders must not pass for equal ones.
        if (folders[0].empty() && folders[1].empty()) {
            throw Failure("there are no values under " + server::in_quotes(first) +
                              (second == first ? "" : " or " + server::in_quotes(second)),
                          exit_not_found);
        }
        std::ranges::for_each(folders, drop_locks);
        const std::vector<FileChange> changes = differences(folders[0], folders[1]);
        session.shows_values = !is_keys_only_;
        print_changes(session, second, second, changes);
        return changes.empty() ? exit_done : exit_condition;
    }

    std::string first_;
    std::string second_;
    std::string moment_;
    bool is_keys_only_ = false;
};

}  // namespace

void add_diff_commands(CommandSet& commands) {
    commands.add<DiffCommand>("Values", "diff", "Compare two folders, or one with its past");
}

}  // namespace cairn::client
