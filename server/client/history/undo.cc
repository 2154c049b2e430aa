#include "server/client/history/undo.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/values/name_range.h"
#include "server/base/printable.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/value_requests.h"
#include "server/client/history/changes.h"
#include "server/client/history/reversal.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

class Undo {
 public:
    Undo(std::span<const IndexRange> ranges, Session& session)
        : ranges_(ranges), session_(session) {}

    int run(const PlanOptions& options);

 private:
    struct UndoTarget {
        Difference difference;  // `now` is right after the last of the writes
        std::uint64_t first_index = 0;
        bool has_lost_lock = false;  // a later lock with this name has ended
    };

    void read_ranges();
    void read_entry(std::uint64_t index);
    void find_leases();
    // `names` are sorted. Both may stop at the first conflicts.
    void find_conflicts_between(std::span<const std::string_view> names);
    void find_later_conflicts(std::span<const std::string_view> names);
    int report_conflicts(const std::string& revert) const;

    // Returns false if the change lacks a value.
    bool add_change(const Json& change);
    void add_conflicts(const ChangePage& page, std::span<const std::string_view> names);

    std::span<const IndexRange> ranges_;
    Session& session_;
    std::map<std::string, UndoTarget> targets_;
    std::uint64_t held_bytes_ = 0;
    std::map<std::string, Json> conflicts_;  // the newest change of each name
};

// Whether it only creates, renews or ends a temporary value, such as a lock.
bool is_temporary_change(const Json& change) {
    const auto ends = [](const Json& value) {
        return value.contains("expire") || !name_of(value, "lease").empty();
    };
    const std::string type = string_of(change, "type");
    return fsm::is_reserved(name_of(change)) ||
           ((type == "deleted" || ends(change)) &&
            (type == "created" || ends(member_of(change, "prev_value"))));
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
    complain(
        fmt::format("the write of {} at index {} is temporary, and may be a lock or a setting; to "
                    "take it back, use cairn delete",
                    server::in_quotes(name_of(temporary)), number_of(temporary, "index")));
    return Failure(
        fmt::format("nothing was changed; to take back the earlier write of {}: cairn undo {}{}",
                    server::in_quotes(name_of(earlier)), number_of(earlier, "index"),
                    server::printable(session.connection.words)));
}

ListChanges changes_after(std::uint64_t index, std::span<const std::string_view> names) {
    const std::string_view first = names.front();
    return {.prefix = std::string(first.begin(), std::ranges::mismatch(first, names.back()).in1),
            .since = std::to_string(index),
            .keys_only = true};
}

int Undo::run(const PlanOptions& options) {
    const int status = report_failures(session_, [this] {
        read_ranges();
        return exit_done;
    });
    // A node refuses an index in the future, at which no value was changed either.
    if (status == exit_refused && targets_.empty()) {
        const auto cluster = call(session_.endpoints, GetCluster());
        return cluster && number_of(cluster->all, "commit_index") < ranges_.back().last
                   ? exit_not_found
                   : status;
    }
    if (status != exit_done) {
        return status;
    }
    std::vector<std::string_view> names;
    for (const auto& [name, target] : targets_) {
        if (!left_out_reason(name, target.difference)) {
            names.push_back(name);
        }
    }
    std::string revert;
    if (!names.empty()) {
        revert = revert_line(session_, names.front(), names.back(), ranges_.front().first - 1);
        find_later_conflicts(names);
        if (ranges_.size() > 1) {
            find_conflicts_between(names);
        }
    }
    if (!conflicts_.empty()) {
        return report_conflicts(revert);
    }
    find_leases();
    Reversal reversal(options, session_);
    for (const auto& [name, target] : targets_) {
        reversal.add(name, target.difference);
    }
    return reversal.apply("for the rest, see " + revert);
}

// Reads one entry at a time, because only then does a node report changes that the
// token can't read.
void Undo::read_ranges() {
    for (auto range = ranges_.rbegin(); range != ranges_.rend(); ++range) {
        const std::uint64_t bytes_before = held_bytes_;
        for (std::uint64_t index = range->last; index >= range->first; --index) {
            read_entry(index);
        }
        if (held_bytes_ == bytes_before) {
            throw Failure(
                fmt::format("no value was changed at index {}{}; cairn changes lists the indexes",
                            range->first,
                            range->last > range->first ? fmt::format(" to {}", range->last) : ""),
                exit_not_found);
        }
    }
}

void Undo::read_entry(std::uint64_t index) {
    const ListChanges entry{.since = std::to_string(index - 1), .until = std::to_string(index)};
    std::uint64_t hidden = 0;
    for_each_change_page(entry, session_, [&](const ChangePage& page) {
        hidden = page.hidden;
        for (const Json& change : page.changes) {
            if (number_of(change, "index") != index || !add_change(change)) {
                throw foreign_answer({.endpoint = session_.endpoints.current()});
            }
        }
        return hidden == 0 && held_bytes_ <= held_bytes_max();
    });
    if (hidden != 0) {
        throw Failure(fmt::format(
            "this token can't read {} of the changes at index {}, so it can't undo them all; use "
            "another token, or cairn revert for your own folder",
            hidden, index));
    }
    if (held_bytes_ > held_bytes_max()) {
        throw Failure(fmt::format(
            "the changes at index {} are too large for the memory of this machine; use cairn "
            "revert PREFIX --to {}",
            index, ranges_.front().first - 1));
    }
}

// Changes come newest first, and a name can have several in one entry.
bool Undo::add_change(const Json& change) {
    const std::string type = string_of(change, "type");
    const bool is_expiry = member_of(change, "expired") == true;
    const auto [entry, is_newest] = targets_.try_emplace(name_of(change));
    auto& [now, then] = entry->second.difference;
    entry->second.first_index = number_of(change, "index");
    if (is_newest && type != "deleted") {
        now = stored_value_of(change);
    }
    if (now && type == "created") {
        now->create_index = number_of(change, "index");
    }
    // An expiry isn't part of the write: the write saw the value as already deleted.
    if (is_newest || !is_expiry) {
        then = stored_value_of(member_of(change, "prev_value"));
    }
    held_bytes_ += held_bytes(entry->first.size(),
                              (now ? now->bytes.size() : 0) + (then ? then->bytes.size() : 0));
    return (!is_newest || now || type == "deleted") &&
           (then || type == "created" || (is_expiry && !is_newest));
}

void Undo::add_conflicts(const ChangePage& page, std::span<const std::string_view> names) {
    for (const Json& change : page.changes) {
        const std::string name = name_of(change);
        const std::uint64_t index = number_of(change, "index");
        const auto range = std::ranges::lower_bound(ranges_, index, {}, &IndexRange::last);
        const bool is_undone = range != ranges_.end() && range->first <= index;
        if (is_undone || !std::ranges::binary_search(names, std::string_view(name))) {
            continue;
        }
        auto& [difference, first_index, has_lost_lock] = targets_.at(name);
        // A lock that has come and gone since leaves the name as the write left it.
        if (!difference.now && index > ranges_.back().last && is_temporary_change(change) &&
            (has_lost_lock || string_of(change, "type") == "deleted")) {
            has_lost_lock = true;
            continue;
        }
        if (member_of(change, "expired") == true && index > ranges_.back().last) {
            difference.now.reset();  // the cause is a TTL from an undone write, or from a conflict
        } else if (index > first_index) {
            conflicts_.try_emplace(name, change);
        }
    }
}

void Undo::find_conflicts_between(std::span<const std::string_view> names) {
    ListChanges between = changes_after(ranges_.front().last, names);
    between.until = std::to_string(ranges_.back().first - 1);
    for_each_change_page(between, session_, [&](const ChangePage& page) {
        add_conflicts(page, names);
        return conflicts_.empty();
    });
}

// The conditions of a write wouldn't do: they miss a name that was created and deleted again, and
// those of a later step are checked too late.
void Undo::find_later_conflicts(std::span<const std::string_view> names) {
    bool is_busy = false;
    const ListChanges later = changes_after(ranges_.back().last, names);
    for_each_change_page(later, session_, [&](const ChangePage& page) {
        add_conflicts(page, names);
        is_busy = !page.next.empty() && names.size() > 1;
        return conflicts_.empty() && !is_busy;
    });
    // Other names have changed often under the common prefix. Each half may have a longer one.
    const std::size_t half = names.size() / 2;
    for (const auto part : {names.first(half), names.subspan(half)}) {
        if (is_busy && conflicts_.empty()) {
            find_later_conflicts(part);
        }
    }
}

int Undo::report_conflicts(const std::string& revert) const {
    constexpr std::size_t shown_max = 10;
    std::size_t count = 0;
    for (const auto& [name, change] : conflicts_) {
        if (session_.json) {
            Json line{{"change", "conflict"}};
            set_bytes(line, "name", name);
            line["index"] = number_of(change, "index");
            print(json_line(line.dump()));
        }
        if (++count <= shown_max) {
            complain(server::in_quotes(name) + " has changed since: " + change_heading(change));
        }
    }
    if (count > shown_max) {
        complain(fmt::format("at least {} more names have changed since", count - shown_max));
    }
    complain("nothing was changed; to take back the later changes too, see " + revert);
    return exit_condition;
}

// Asks which of the values to delete have others tied to them, because the history doesn't say.
void Undo::find_leases() {
    std::vector<std::string_view> names;
    for (const auto& [name, target] : targets_) {
        if (target.difference.now && !target.difference.then) {
            names.push_back(name);
        }
    }
    if (names.empty()) {
        return;
    }
    // A name takes two requests at most: one for itself, and one for the page after it, which
    // covers up to 1,000 more.
    std::optional<std::string> common = changes_after(0, names).prefix;
    for (auto next = names.begin(); next != names.end();) {
        const std::string name(*next++);
        find_ties(session_, name, targets_.at(name).difference);
        if (!common || names.end() - next < 10) {
            continue;
        }
        const auto page = call(
            session_.endpoints,
            ListValues{.prefix = *common, .keys_only = true, .with_details = true, .after = name});
        if (page.asked.reply.status == 403) {  // the token has several prefixes
            common.reset();
            continue;
        }
        if (!page) {
            throw RequestFailure{page.asked, {}};
        }
        for (const Json& value : page->values) {
            if (const auto found = targets_.find(name_of(value));
                found != targets_.end() && found->second.difference.now) {
                found->second.difference.now->is_lease = value.contains("tied");
            }
        }
        next = page->next ? std::upper_bound(next, names.end(), *page->next) : names.end();
    }
}

}  // namespace

int undo_writes(std::span<const IndexRange> ranges, const PlanOptions& options, Session& session) {
    return Undo(ranges, session).run(options);
}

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

}  // namespace cairn::client
