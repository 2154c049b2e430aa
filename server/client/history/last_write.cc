#include "server/client/history/last_write.h"

#include <algorithm>
#include <cstdint>

#include <spdlog/fmt/fmt.h>

#include "fsm/transaction.h"
#include "fsm/values/name_range.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/value_requests.h"
#include "server/client/history/changes.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

bool is_write_in(const std::string& name, const Json& change) {
    const std::string folder = name.empty() || name.ends_with('/') ? name : name + '/';
    return member_of(change, "expired") != true &&
           (name_of(change) == name || name_of(change).starts_with(folder));
}

// Whether it only takes, renews or releases a lock, or a lease of the etcd API.
bool is_of_lock(const Json& change) {
    const std::string type = string_of(change, "type");
    return fsm::is_reserved(name_of(change)) ||
           ((type == "created" || member_of(member_of(change, "prev_value"), "lock") == true) &&
            (type == "deleted" || member_of(change, "lock") == true));
}

std::string example_of(const Json& change) {
    return fmt::format("such as {} at index {}", server::in_quotes(name_of(change)),
                       number_of(change, "index"));
}

// Others may have written millions of times since, so this reads only one page.
void report_later_writes(const std::string& name, const Json& found, Session& session) {
    const auto page =
        call_or_throw(session, ListChanges{.prefix = name,
                                           .since = std::to_string(number_of(found, "index")),
                                           .keys_only = true});
    const auto other = std::ranges::find_if(page->changes, [&](const Json& change) {
        return is_write_in(name, change) && !is_of_lock(change);
    });
    if (other != page->changes.end()) {
        complain(fmt::format("passing over later changes by others, {} by {}; --by takes those",
                             example_of(*other), server::in_quotes(string_of(*other, "by"))));
    } else if (!page->next.empty()) {
        complain("passing over any later changes by others; --by takes those");
    }
}

}  // namespace

Json find_last_write(const std::string& name, std::string author, Session& session) {
    if (author.empty()) {
        const Json identity = call_or_throw(session, GetIdentity())->all;
        // During an upgrade, a node may not return `by`. No author would match everybody's writes.
        author = identity.contains("by") ? string_of(identity, "by")
                                         : string_of(member_of(identity, "token"), "name");
    }
    Json found;
    Json newest;
    for_each_change_page({.prefix = name, .by = author, .limit = 1, .keys_only = true}, session,
                         [&](const ChangePage& page) {
                             for (const Json& change : page.changes) {
                                 if (!is_write_in(name, change)) {
                                     continue;
                                 }
                                 newest = newest.is_null() ? change : newest;
                                 if (name_of(change) == name || !is_of_lock(change)) {
                                     found = change;
                                     return false;
                                 }
                             }
                             return true;
                         });
    found = found.is_null() ? newest : found;
    if (found.is_null()) {
        throw Failure("the history has no write" +
                          (name.empty() ? "" : " under " + server::in_quotes(name)) +
                          (author.empty() ? " that you may read"
                                          : " by " + server::in_quotes(author) +
                                                " that you may read; --by takes somebody else's"),
                      exit_not_found);
    }
    if (number_of(found, "index") < number_of(newest, "index")) {
        complain("passing over later changes of locks, " + example_of(newest));
    }
    if (!author.empty()) {
        report_later_writes(name, found, session);
    }
    return found;
}

// The history doesn't say which transactions belong to one command, but full ones in a row mostly
// do. A step of a copy has two operations for each change.
bool follows_full_step(const Json& change, Session& session) {
    constexpr std::size_t small_step = fsm::small_transaction_operations_max;
    constexpr std::size_t large_step = fsm::transaction_operations_max / 2;
    ListChanges request{.until = std::to_string(number_of(change, "index") - 1),
                        .by = string_of(change, "by"),
                        .limit = small_step + 1,
                        .keys_only = true};
    // The request fails if the history begins with that write.
    auto page = call(session.endpoints, request);
    if (!page || page->changes.empty()) {
        return false;
    }
    const Json step = page->changes.front();
    const auto time_ns = [](const Json& each) {
        return server::parse_rfc3339(string_of(each, "time")).value_or(0);
    };
    const std::int64_t pause_ns = time_ns(change) - time_ns(step);
    if (string_of(step, "comment") != string_of(change, "comment") ||
        pause_ns >= 5 * server::ns_per_s) {
        return false;
    }
    const auto is_of_step = [&step](const Json& each) {
        return number_of(each, "index") == number_of(step, "index");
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
