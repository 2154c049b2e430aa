// The history on disk against what was noted at each entry, under restarts, damage and erasure.
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "fsm/etcd/range_scan.h"
#include "fsm/history/redo.h"
#include "fsm/values/list.h"
#include "server/history/archive_reads.h"
#include "server/history/record.h"
#include "tests/unit/fsm/teams.h"
#include "tests/unit/server/history/history_node.h"

namespace cairn::server {
namespace {

using fsm::Cursor;
using fsm::Index;
using fsm::ScanProgress;
using history::Archive;
using history_test::HistoryNode;
using history_test::Noted;
using history_test::offset_ns;

constexpr std::int64_t step_ns = 100'000'000;

// Without the deadline: a touch changes it, and the past shows the last one.
std::string text_of(std::string_view name, const fsm::Value& value) {
    return std::string(name) + "=" + std::string(value.bytes.or_empty().substr(0, 12)) + "+" +
           std::to_string(value.bytes.or_empty().size()) + "@" + std::to_string(value.index) +
           std::string(value.lease.or_empty()) + " ";
}

std::string text_of(const fsm::Event& event) {
    return Cursor::after(event).format() + ":" + std::to_string(static_cast<int>(event.kind)) +
           (event.expired ? " expired " : " ") + std::string(event.attribution.author()) +
           std::string(event.attribution.comment()) + " " + std::to_string(event.time_ns) + " " +
           std::to_string(event.value.deadline_ns) + " " + text_of(event.name, event.value) +
           text_of("", event.prev_value.value_or(fsm::Value())) + "\n";
}

// What a restore must bring back.
std::string text_of(const fsm::StateMachine& machine) {
    std::string text;
    for (const fsm::Stored& stored : machine.values()) {
        text += text_of(stored.name(), stored.value()) + std::to_string(stored.deadline_ns()) + " ";
    }
    for (const fsm::Token* token : machine.tokens()->tokens()) {
        text += token->name + " ";
    }
    return text;
}

// Two nodes apply the same log. Faults strike only the one that is asked.
class HistoryModel {
 public:
    explicit HistoryModel(unsigned seed)
        : random_(seed), node_(seed % 3 == 0 ? 1U << 20U : 1'500), peer_(4'000) {
        std::string command;
        fsm::encode_clock(offset_ns, command);
        apply(std::exchange(command, {}));
        fsm::encode_version(fsm::latest_version, {}, peer_.machine, command);
        apply(command);
        create_token(fsm::test::admin, fsm::Access::admin);
        create_token(fsm::test::light, fsm::Access::write);
    }

    void write();
    void disturb();
    void check_list();
    void check_range();
    void check_replay();
    void check_changes();
    void check_redo();

    std::map<std::string, int> seen;

 private:
    std::uint64_t below(std::uint64_t bound) { return random_() % bound; }
    std::string any_folder() { return std::vector{"", "a/", "b/", "b/c/"}[below(4)]; }
    std::string any_name() { return any_folder() + std::to_string(below(5)); }
    std::string next_value() {
        const std::uint64_t bytes = below(30) == 0 ? 20'000 : below(40);
        return "<" + std::to_string(++values_) + ">" + std::string(bytes, 'x');
    }
    Index last_index() const { return log_.size() - 1; }
    Index any_index() {
        return 1 + last_index() - (1 + below(std::min<Index>(last_index(), below(2) ? 20 : 200)));
    }
    Index forgotten_index() const { return peer_.machine.forgotten_index(); }

    void apply(std::string command);
    void create_token(fsm::TokenId id, fsm::Access access);
    void write_transaction(fsm::TokenId sender);
    void restart(bool loses_history);
    void forget();
    void note_too_old(const Cursor& place) {
        REQUIRE((is_damaged_ || place < Cursor{forgotten_index()}));
        ++seen[place < Cursor{forgotten_index()} ? "too old, forgotten" : "too old, damaged"];
    }

    std::mt19937_64 random_;
    HistoryNode node_;
    HistoryNode peer_;
    std::vector<Noted> log_ = std::vector<Noted>(1);  // by index
    std::vector<fsm::Event> events_;
    std::vector<std::string> snapshots_ = {""};
    std::int64_t now_ns_ = step_ns;
    std::uint64_t values_ = 0;
    bool is_damaged_ = false;
};

void HistoryModel::apply(std::string command) {
    Noted& entry = log_.emplace_back();
    entry.stamp_ns = now_ns_;
    entry.command = std::move(command);
    node_.apply(entry);
    std::ranges::move(peer_.apply(entry), std::back_inserter(events_));
    entry.listed = fsm::list(peer_.machine, {.limit = 10'000}).items;
    for (const fsm::Stored& stored : peer_.machine.values()) {
        entry.stored.push_back({std::string(stored.name()), stored.value()});
    }
    entry.state = text_of(peer_.machine);
}

void HistoryModel::create_token(fsm::TokenId id, fsm::Access access) {
    const fsm::Token token = fsm::test::token_of(id, {{"", access}});
    std::string command;
    fsm::encode_create_tokens({&token, 1}, command);
    fsm::append_sender(fsm::test::admin, command);
    apply(command);
}

void HistoryModel::write_transaction(fsm::TokenId sender) {
    fsm::test::Operations operations;
    const auto put = [&](const std::string& name, const std::string& lease) {
        operations.put(name, 0, lease);
        operations.transaction.mutable_operations()->rbegin()->mutable_put()->set_value(
            next_value());
    };
    for (std::uint64_t left = 1 + below(3); left > 0; --left) {
        const std::uint64_t kind = below(10);
        if (kind < 6) {
            put(any_name(), kind < 2 ? "lease" : "");
        } else if (kind < 8) {
            operations.touch(kind == 6 ? "lease" : any_name(), 3);
        } else if (kind == 8) {
            operations.remove(any_name());
        } else {
            operations.remove_prefix("b/");
        }
    }
    std::string command = fsm::test::command_of(operations, sender);
    if (last_index() % 3 == 0) {
        fsm::append_comment("after " + std::to_string(last_index()), command);
    }
    apply(command);
}

void HistoryModel::write() {
    now_ns_ += step_ns * static_cast<std::int64_t>(below(3));
    const fsm::TokenId sender = below(2) == 0 ? fsm::test::admin : fsm::test::light;
    const std::uint64_t kind = below(200);
    std::string command;
    if (kind < 70) {
        return write_transaction(sender);
    }
    if (kind < 76) {
        return create_token(10 + below(4), fsm::Access::read);
    }
    if (kind == 76) {  // more values end at once than one entry removes
        const std::int64_t ttl_ns = 2 * step_ns;
        for (std::size_t i = 0; i < fsm::expiry_limits(fsm::latest_version).values + 12; ++i) {
            fsm::encode_set("many/" + std::to_string(i), "v", ttl_ns, false, command);
            fsm::append_sender(sender, command);
            apply(std::exchange(command, {}));
        }
        return;
    }
    if (kind < 83) {
        fsm::encode_revoke_token(10 + below(4), command);
    } else if (kind < 100) {
        fsm::encode_set("lease", next_value(), 20 * step_ns, false, command);
    } else if (kind < 125) {
        fsm::encode_delete(any_name(), 0, command);
    } else {
        const auto ttl_ns = kind < 150 ? std::optional(10 * step_ns) : std::nullopt;
        const std::string name = any_name();
        fsm::encode_set(name, next_value(), ttl_ns, false, command);
    }
    fsm::append_sender(sender, command);
    apply(command);
}

void HistoryModel::restart(bool loses_history) {
    node_.crash(random_());
    if (loses_history) {
        node_.files.remove_all("/data/history");
    }
    node_.start(snapshots_.back());
    while (node_.machine.applied_index() < last_index()) {
        node_.apply(log_[node_.machine.applied_index() + 1]);
    }
    if (loses_history) {
        node_.fill_from(peer_);
        is_damaged_ = false;
    }
}

void HistoryModel::forget() {
    std::string command;
    fsm::encode_forget(any_index(), command);
    fsm::append_sender(fsm::test::admin, command);
    apply(command);
    std::string disk;
    for (const std::string& path : node_.files.paths()) {
        disk += node_.files.content(path);
    }
    for (const fsm::Event& event : events_) {
        const fsm::Value* const ended = event.only_adds_ttl() ? nullptr : event.ended();
        if (event.at_index <= forgotten_index() && ended != nullptr && ended->bytes.size() > 8) {
            REQUIRE(disk.find(*ended->bytes) == std::string::npos);
            ++seen["erased"];
        }
    }
}

void HistoryModel::disturb() {
    const std::uint64_t kind = below(200);
    const std::vector<std::string> paths = node_.files.paths();
    if (kind < 10 || (kind < 100 && peer_.machine.has_overdue())) {
        snapshots_.push_back(node_.take_snapshot());
        restart(false);
    } else if (kind < 16) {
        restart(kind < 13);
    } else if (kind == 16) {
        forget();
    } else if (kind < 19 && !paths.empty()) {
        const std::string& path = paths[below(paths.size())];
        if (const std::size_t bytes = node_.files.content(path).size(); bytes > 0) {
            node_.files.damage(path, below(bytes));
            is_damaged_ = true;
        }
    } else if (kind < 30) {
        node_.fill_from(peer_);
    }
}

void HistoryModel::check_list() {
    const Index at = any_index();
    const bool is_one = below(4) == 0;
    const std::string prefix = is_one ? any_name() : any_folder();
    const char delimiter = !is_one && below(3) == 0 ? '/' : '\0';
    INFO("list of ", prefix, " at ", at, " of ", last_index());
    std::string expected;
    std::string folder;
    for (const fsm::ListItem& item : log_[at].listed) {
        const std::size_t end = item.name.find(delimiter, prefix.size());
        if (is_one ? item.name != prefix : !item.name.starts_with(prefix)) {
            continue;
        }
        if (end == std::string::npos) {
            expected += text_of(item.name, item.value);
        } else if (std::exchange(folder, item.name.substr(0, end + 1)) !=
                   item.name.substr(0, end + 1)) {
            expected += text_of(folder, {});
        }
    }
    std::string found;
    std::string after;
    do {
        const std::size_t limit = 1 + below(log_[at].listed.size() + 1);
        fsm::PastList past(
            {.prefix = prefix, .after = after, .limit = limit, .delimiter = delimiter}, at, is_one);
        if (!node_.finish(past, 1 + below(50))) {
            return note_too_old({at});
        }
        REQUIRE(past.page().items.size() <= limit);
        for (const fsm::ListItem& item : past.page().items) {
            found += text_of(item.name, item.value);
        }
        after = past.page().next;
    } while (!after.empty());
    REQUIRE(at >= forgotten_index());
    REQUIRE(found == expected);
    seen["list from the disk"] += Cursor{at} < node_.machine.history().oldest() ? 1 : 0;
    seen["list with overdue values"] += log_[at].listed.size() < log_[at].stored.size() ? 1 : 0;
}

void HistoryModel::check_range() {
    const Index at = any_index();
    etcdserverpb::RangeRequest request;
    request.set_key(any_name());
    request.set_range_end(below(2) == 0 ? "c" : "z");
    request.set_count_only(below(4) == 0);
    const std::size_t limit = below(2) == 0 ? 1 + below(5) : 10'000;
    request.set_limit(static_cast<std::int64_t>(limit));
    INFO("range ", request.ShortDebugString(), " at ", at, " of ", last_index());
    fsm::RangeScan scan(request, at);
    if (!node_.finish(scan, 1 + below(200))) {
        return note_too_old({at});
    }
    std::string expected;
    std::size_t count = 0;
    for (const fsm::ListItem& item : log_[at].stored) {
        if (item.name >= request.key() && item.name < request.range_end() && ++count <= limit &&
            !request.count_only()) {
            expected += text_of(item.name, item.value);
        }
    }
    std::string found;
    for (std::size_t i = 0; i < std::min(limit, scan.result().items.size()); ++i) {
        found += text_of(scan.result().items[i].name, scan.result().items[i].value);
    }
    REQUIRE(found == expected);
    REQUIRE(scan.result().count == count);
    ++seen["range"];
}

void HistoryModel::check_replay() {
    const bool is_prefix = below(3) != 0;
    const std::string name = is_prefix ? any_folder() : any_name();
    const Cursor from{any_index(), below(2) == 0 ? Cursor::whole_entry : 1};
    INFO("replay of ", name, " after ", from.format());
    std::string expected;
    for (const fsm::Event& event : events_) {
        if (Cursor::before(event) >= from && !event.only_adds_ttl() &&
            (is_prefix ? event.name.starts_with(name) : event.name == name)) {
            expected += text_of(event);
        }
    }
    std::string found;
    for (Cursor place = from; place < Cursor{last_index()};) {
        history::Replay part{.names = {name, is_prefix ? fsm::end_of_prefix(name) : ""},
                             .events_max = 1 + below(50),
                             .bytes_max = 30'000,
                             .place = place};
        if (!node_.on_disk([&](Archive& disk) { return history::replay(disk, part); })) {
            REQUIRE(expected.starts_with(found));
            return note_too_old(place);
        }
        REQUIRE(part.place > std::exchange(place, part.place));
        for (const fsm::Event& event : part.events) {
            found += text_of(event);
        }
    }
    REQUIRE(found == expected);
    ++seen["replay"];
}

void HistoryModel::check_changes() {
    fsm::ChangeScan scan{.ranges = {fsm::NameBounds::of_prefix(any_folder()),
                                    fsm::NameBounds::of_prefix(any_name())},
                         .by = below(2) == 0 ? "" : "token 3",
                         .since = {any_index()},
                         .limit = 1 + below(40),
                         .place = {last_index()}};
    scan.latest_ns = below(2) == 0 ? INT64_MAX : offset_ns + log_[any_index()].stamp_ns;
    INFO("changes of ", scan.ranges[0].first, " since ", scan.since.index, " of ", last_index());
    std::string expected;
    for (auto event = events_.rbegin();
         event != events_.rend() && event->at_index > scan.since.index; ++event) {
        if ((event->name.starts_with(scan.ranges[0].first) ||
             event->name.starts_with(scan.ranges[1].first)) &&
            (scan.by.empty() || event->attribution.author() == scan.by) &&
            event->time_ns <= scan.latest_ns) {
            expected += text_of(*event);
        }
    }
    std::string found;
    bool is_kept = true;
    do {
        scan.has_more = false;
        scan.bytes = 0;
        while (is_kept && !scan.is_done()) {
            std::size_t work_left = 1 + below(50);
            is_kept = scan.step(node_.machine.history(), work_left) != ScanProgress::needs_disk ||
                      node_.on_disk([&](Archive& disk) { return scan_changes(disk, scan); });
        }
        for (const fsm::Event& event : std::exchange(scan.changes, {})) {
            found += text_of(event);
        }
    } while (is_kept && scan.has_more);
    if (!is_kept) {
        REQUIRE(expected.starts_with(found));
        return note_too_old(scan.since);
    }
    REQUIRE(found == expected);
    ++seen["changes"];
}

void HistoryModel::check_redo() {
    const std::string snapshot = snapshots_[below(snapshots_.size())];
    fsm::StateMachine restored =
        snapshot.empty() ? fsm::StateMachine() : fsm::test::loaded_from(snapshot);
    const Cursor until{std::max(any_index(), restored.applied_index())};
    INFO("redo from ", restored.applied_index(), " to ", until.index);
    fsm::Redo redo(restored);
    v1::HistoryPart part;
    for (Cursor after{restored.applied_index()}; after < until;
         after = history::decode_place(part.last()).place) {
        if (!node_.on_disk([&](Archive& disk) { return read_part(disk, after, until, 1, part); })) {
            return note_too_old(after);
        }
        for (std::string_view rest = part.records(); !rest.empty();) {
            const history::Record record = history::take_record(rest).value_or(history::Record());
            REQUIRE_FALSE(record.bytes.empty());
            REQUIRE((record.is_event()
                         ? redo.add(history::event_of(record).value_or(fsm::Event()))
                         : redo.add_side_effects(record.end.index, record.time_ns, record.body)));
        }
    }
    REQUIRE(redo.finish());
    REQUIRE(text_of(restored) == log_[until.index].state);
    ++seen["redo"];
}

}  // namespace

TEST_CASE("history on disk: each answer is what was noted then, or too old after a loss") {
    constexpr unsigned seeds = 11;
    std::map<std::string, int> seen;
    for (unsigned seed = 1; seed <= seeds; ++seed) {
        CAPTURE(seed);
        const history_test::SmallLimits limits(seed > 9 ? 4 : 0);
        HistoryModel model(seed);
        for (int step = 0; step < 250; ++step) {
            model.write();
            model.disturb();
            model.check_list();
            if (step % 3 == 0) {
                model.check_range();
                model.check_replay();
                model.check_changes();
            }
            if (step % 10 == 0) {
                model.check_redo();
            }
        }
        for (const auto& [what, times] : model.seen) {
            seen[what] += times;
        }
    }
    for (const std::string what :
         {"list from the disk", "list with overdue values", "range", "replay", "changes", "redo",
          "erased", "too old, forgotten", "too old, damaged"}) {
        CAPTURE(what);
        CHECK(seen[what] > 0);
    }
}

TEST_CASE("history on disk: a forget deletes a file that the size limit has failed to delete") {
    HistoryNode node(1'500, 20'000);
    const auto apply = [&node](const auto& encode) {
        Noted entry;
        entry.stamp_ns = node.machine.time_ns() + fsm::test::second_ns;
        encode(entry.command);
        node.apply(entry);
    };
    const auto write_file = [&] {
        apply([](std::string& out) { fsm::encode_set("name", "value", std::nullopt, false, out); });
        node.take_snapshot();
    };
    apply([](std::string& out) { fsm::encode_clock(offset_ns, out); });
    apply(
        [&](std::string& out) { fsm::encode_version(fsm::latest_version, {}, node.machine, out); });
    write_file();
    const Index forgotten = node.machine.applied_index();
    const std::string path = node.files.paths().front();
    const std::string content = node.files.content(path);
    REQUIRE(path.ends_with(".changes"));
    for (int count = 0; count < 20; ++count) {
        write_file();
    }
    REQUIRE_FALSE(node.files.exists(path).value());
    node.files.set_content(path, content);

    apply([&](std::string& out) { fsm::encode_forget(forgotten, out); });
    REQUIRE(node.machine.forgotten_index() == forgotten);
    CHECK_FALSE(node.files.exists(path).value());
}

TEST_CASE("history on disk: a forget keeps the file in which a later hole is being filled") {
    raft::test::MemoryFileSystem files;
    history::ArchiveOptions options;
    options.file = {&files, "/data/history", 7, true, 1'000'000};
    options.keep_ns = 86'400 * fsm::test::second_ns;
    HistoryNode peer(1'000'000);
    Noted entry;
    fsm::encode_set("name", "value", std::nullopt, false, entry.command);
    for (int count = 0; count < 10; ++count) {
        entry.stamp_ns += fsm::test::second_ns;
        peer.apply(entry);
    }
    peer.take_snapshot();

    Archive archive(options);
    const Cursor until{10};
    archive.open({until, 0});
    const auto copy = [&](Index after, Index last) {
        v1::HistoryPart part;
        REQUIRE(peer.on_disk(
            [&](Archive& disk) { return read_part(disk, {after}, {last}, SIZE_MAX, part); }));
        return archive.fill(part, until);
    };
    REQUIRE(copy(4, 7));
    archive.retain({.erased_index = 2});
    CHECK(copy(7, 10));
    CHECK(archive.status().oldest.place == Cursor{4});
}

}  // namespace cairn::server
