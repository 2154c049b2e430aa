#include "server/client/history/last_write.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string_view>

#include <spdlog/fmt/fmt.h>

#include "fsm/transaction.h"
#include "fsm/values/name_range.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/history/changes.h"
#include "server/client/history/plan_json.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/plan/planner.h"

namespace cairn::client {
namespace {

bool is_temporary_change(const Json& change) {
    return plan::is_temporary_change(change_of(change));
}

bool is_of_lease(const Json& change) {
    return fsm::is_reserved(name_of(change)) || !name_of(change, "lease").empty();
}

// A lock is written only once. A later version with a TTL may be an override. If the history no
// longer has the write, the TTL has been renewed for long, as that of a lock is.
bool ends_first_version(const Json& deletion, Session& session) {
    const std::uint64_t index = number_of(member_of(deletion, "prev_value"), "index");
    const auto page = call(session.endpoints, ListChanges{.prefix = name_of(deletion),
                                                          .since = std::to_string(index - 1),
                                                          .until = std::to_string(index),
                                                          .keys_only = true});
    return page.asked.reply.status == 410 ||
           std::ranges::any_of(page->changes, [&](const Json& change) {
               return name_of(change) == name_of(deletion) &&
                      string_of(change, "type") == "created" && is_temporary_change(change);
           });
}

// Recognizes the leases and locks of the etcd API by their names, and those of `cairn lock` and the
// JavaScript client by their default holders.
bool is_lock_or_gone(const Json& change, Session& session) {
    const std::string name = name_of(change);
    const std::string lease = name_of(change, "lease");
    if (fsm::is_reserved(name)) {
        return true;
    }
    if (fsm::is_reserved(lease)) {
        const std::size_t id_start = lease.find_first_not_of('0', lease.rfind('/') + 1);
        return id_start != std::string::npos && name.ends_with('/' + lease.substr(id_start));
    }
    const auto now = call(session.endpoints, GetValue{name});
    const std::string_view holder = now->value.bytes;
    return now.status() == exit_not_found || holder.starts_with("web page http") ||
           holder.substr(0, holder.find_last_not_of("0123456789") + 1).ends_with(" pid ");
}

Failure unclear_last_failure(const Json& temporary, const Json& earlier, const Session& session) {
    complain(fmt::format(
        "the write of {} at index {} is temporary, and may be a lock or a setting; to "
        "take it back, use cairn delete, or for a copy or a rename, cairn undo {} --restore-ttls",
        server::in_quotes(name_of(temporary)), number_of(temporary, "index"),
        number_of(temporary, "index")));
    return Failure(
        fmt::format("nothing was changed; to take back the earlier write of {}: cairn undo {}{}",
                    server::in_quotes(name_of(earlier)), number_of(earlier, "index"),
                    server::printable(session.connection.words)));
}

}  // namespace

Json find_last_write(const std::string& name, Session& session) {
    const std::string folder = name.empty() || name.ends_with('/') ? name : name + '/';
    Json found;
    Json newest;
    Json unclear;  // the newest temporary value that still exists and may not be a lock
    std::set<std::string> gone;  // ended values whose creation the backward scan hasn't reached yet
    std::map<std::string, Json> releases;  // deletions of values whose creation is still to come
    for_each_change_page(
        {.prefix = name, .limit = 1, .keys_only = true}, session, [&](const ChangePage& page) {
            for (const Json& change : page.changes) {
                const std::string changed = name_of(change);
                const std::string type = string_of(change, "type");
                const bool is_gone = type == "deleted" || gone.erase(changed) > 0;
                if (is_gone && type != "created") {
                    gone.insert(changed);
                }
                if (member_of(change, "expired") == true ||
                    (changed != name && !changed.starts_with(folder))) {
                    continue;
                }
                newest = newest.is_null() ? change : newest;
                if (changed == name || !is_temporary_change(change) ||
                    (type == "updated" && !is_of_lease(change))) {
                    found = change;
                    return false;
                }
                if (unclear.is_null() && !is_gone && !is_lock_or_gone(change, session)) {
                    unclear = change;
                }
                releases.erase(changed);
                if (type == "deleted" && !is_of_lease(change)) {
                    releases[changed] = change;
                }
            }
            return true;
        });
    found = found.is_null() ? newest : found;
    for (const auto& [released, change] : releases) {
        if (number_of(change, "index") > number_of(found, "index") &&
            !ends_first_version(change, session)) {
            found = change;
        }
    }
    if (number_of(found, "index") < number_of(unclear, "index")) {
        throw unclear_last_failure(unclear, found, session);
    }
    if (number_of(found, "index") < number_of(newest, "index")) {
        complain("passing over later writes of locks and other temporary values");
    }
    if (found.is_null()) {
        throw Failure("the history has no write" +
                          (name.empty() ? "" : " under " + server::in_quotes(name)) +
                          " that you may read",
                      exit_not_found);
    }
    return found;
}

// The history doesn't say which transactions belong to one command, but full ones in a row mostly
// do. A step of a copy has two operations for each change.
bool follows_full_step(const Json& change, Session& session) {
    constexpr std::size_t small_step = fsm::small_transaction_operations_max;
    constexpr std::size_t large_step = fsm::transaction_operations_max / 2;
    const plan::Change last = write_of(change);
    ListChanges request{.until = std::to_string(last.index - 1),
                        .by = string_of(change, "by"),
                        .limit = small_step + 1,
                        .keys_only = true};
    // The request fails if the history begins with that write.
    auto page = call(session.endpoints, request);
    if (!page || page->changes.empty()) {
        return false;
    }
    const plan::Change step = write_of(page->changes.front());
    const std::int64_t pause_ns = last.time_ns - step.time_ns;
    if (step.attribution.comment() != last.attribution.comment() ||
        pause_ns >= 5 * server::ns_per_s) {
        return false;
    }
    const auto is_of_step = [&step](const Json& each) {
        return number_of(each, "index") == step.index;
    };
    std::size_t count = 0;
    request.limit = 0;
    // Ends, because each page adds to the count.
    for (; page && !page->changes.empty(); page = call(session.endpoints, request)) {
        count += static_cast<std::size_t>(std::ranges::count_if(page->changes, is_of_step));
        if (count >= large_step || page->next.empty() || !is_of_step(page->changes.back())) {
            break;
        }
        request.after = page->next;
    }
    return count >= large_step || (count == small_step && pause_ns < server::ns_per_s);
}

}  // namespace cairn::client
