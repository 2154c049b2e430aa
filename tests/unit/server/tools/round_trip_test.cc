// Each stored format makes a seeded round trip with more distinct entries than any of its caches,
// tables or chunks has. tests/proof.md lists those sizes.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/command.h"
#include "fsm/history/redo.h"
#include "fsm/snapshot/snapshot.h"
#include "fsm/stores/catalog.h"
#include "raft/disk/snapshot_format.h"
#include "raft/disk/wal_entry_reader.h"
#include "server/backup/checkpoint.h"
#include "server/backup/full_backup.h"
#include "server/history/archive_reads.h"
#include "server/history/record.h"
#include "server/history/timeline.h"
#include "server/store/snapshot/new_cluster.h"
#include "server/tools/restore.h"
#include "server/tools/verify.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/wal_model.h"
#include "tests/unit/fsm/distinct_writes.h"

namespace cairn::server::round_trip_test {
namespace {

using fsm::test::DistinctWrites;
using fsm::test::require_same_versions;
using fsm::test::second_ns;
using raft::test::MemoryFileSystem;

constexpr std::uint64_t round_trip_seed = 153;

struct WrittenStore {
    static constexpr std::int64_t utc_offset_ns = 1'800'000'000 * second_ns;

    WrittenStore(std::size_t names, std::size_t value_bytes_max)
        : name_count(names), writes(round_trip_seed, names, value_bytes_max) {
        set_clock(utc_offset_ns);
        std::string version;
        fsm::encode_version(fsm::latest_version, {}, machine, version);
        apply(version);
        for (const std::string& command : DistinctWrites::create_authors()) {
            apply(command);
        }
    }
    void apply(const std::string& command) {
        const fsm::Output output = machine.apply(machine.applied_index() + 1,
                                                 machine.time_ns() + 1'000'000, command, events);
        REQUIRE(output.status == fsm::Status::ok);
    }
    std::string set_clock(std::int64_t offset_ns) {
        std::string command;
        fsm::encode_clock(offset_ns, command);
        apply(command);
        return command;
    }

    const std::size_t name_count;
    DistinctWrites writes;
    fsm::StateMachine machine;
    std::vector<fsm::Event> events;
};

// ---- snapshots and backups

struct LargeStore : WrittenStore {
    LargeStore() : WrittenStore(3'000, 400) {
        for (std::int64_t write = 1; write <= 3'500; ++write) {
            apply(writes.next(1 + writes.below(2)));
            if (write % 3 == 0) {
                set_clock(utc_offset_ns + write * second_ns);
            }
        }
        REQUIRE(events.size() > 4'096);
    }
};

std::string snapshot_in_parts(fsm::StateMachine& machine, std::size_t part_bytes) {
    std::string bytes;
    machine.begin_snapshot();
    while (machine.read_snapshot(part_bytes, bytes)) {
    }
    machine.end_snapshot();
    return bytes;
}

std::string describe_value(const fsm::Value& value) {
    return " " + std::to_string(value.index) + " " + std::to_string(value.create_index()) + " " +
           std::to_string(value.version()) + " " + std::to_string(value.deadline_ns) + " " +
           std::to_string(value.marks.bits()) + " " + std::string(value.bytes.or_empty());
}

std::string describe_change(const fsm::Event& event) {
    return fsm::Cursor::after(event).format() + " " + std::to_string(static_cast<int>(event.kind)) +
           " " + event.name + describe_value(event.value) +
           (event.prev_value ? describe_value(*event.prev_value) : "");
}

TEST_CASE_FIXTURE(LargeStore, "round trip: a snapshot") {
    const std::string bytes = snapshot_in_parts(machine, 5'000);
    fsm::SnapshotLoader loader;
    for (std::string_view rest = bytes; !rest.empty();) {
        const std::string_view part = rest.substr(0, 1 + writes.below(20'000));
        loader.feed(part);
        rest.remove_prefix(part.size());
    }
    fsm::LoadFailure failure;
    std::optional<fsm::StateMachine> loaded = loader.finish(failure);
    REQUIRE_MESSAGE(loaded.has_value(), failure.text);
    require_same_versions(*loaded, machine, name_count);
    CHECK(loaded->digest() == machine.digest());
    CHECK((snapshot_in_parts(*loaded, SIZE_MAX) == bytes));

    const fsm::NameBounds all = fsm::NameBounds::of_prefix("");
    std::vector<fsm::Event> recent;
    std::size_t work = 0;
    REQUIRE(loaded->history().replay(fsm::Cursor::before(events.front()), {all.first, all.end},
                                     events.size(), recent, work));
    REQUIRE(recent.size() == events.size());
    for (std::size_t i = 0; i < events.size(); ++i) {
        REQUIRE(describe_change(recent[i]) == describe_change(events[i]));
    }
}

TEST_CASE_FIXTURE(LargeStore, "round trip: a backup and its restore") {
    MemoryFileSystem files;
    const raft::LogPosition last{machine.applied_index(), 1, machine.time_ns()};
    const ClusterBeginning beginning{.cluster_id = 77,
                                     .node_id = 1,
                                     .last = last,
                                     .term = 1,
                                     .configuration = raft::configuration_of({1})};
    REQUIRE(write_first_snapshot(files, "/backup", beginning, machine) == "");
    const std::string path = "/backup/" + raft::snapshot_name({.index = last.index, .term = 1});
    REQUIRE(files.content(path).size() > 2 * raft::snapshot_chunk_bytes_max);

    Expected<LoadedSnapshot> backup = read_backup(files, path);
    REQUIRE_MESSAGE(backup.has_value(), backup.error().text);
    CHECK(backup->state.digest() == machine.digest());
    REQUIRE(restore_backup(files, "/restored", *std::move(backup), 1,
                           *parse_initial_cluster("1=10.0.0.1:70"), {5, 6, 7},
                           raft::test::small_wal_options()) == "");
    const auto restored = verify_data_directory(files, "/restored");
    REQUIRE((restored.has_value() && restored->is_sound()));
    require_same_versions(restored->state, machine, name_count);
}

// ---- the log

void require_log_entries(raft::WalEntryReader& reader, raft::GroupId group,
                         const std::map<raft::Index, raft::Entry>& written) {
    const raft::EntryRange all{1, written.size(), 1};
    raft::Index next = 1;
    REQUIRE(reader.read_all(group, {&all, 1}, [&](std::span<const raft::Entry> entries) {
        for (const raft::Entry& entry : entries) {
            REQUIRE(entry.index == next++);
            REQUIRE((entry.payload.view() == written.at(entry.index).payload.view()));
        }
    }));
    CHECK(next == all.last + 1);
}

TEST_CASE("round trip: the log") {
    std::mt19937_64 random(round_trip_seed);
    MemoryFileSystem files;
    const raft::WalOptions options{.segment_bytes = 2U << 20, .node_id = 1};
    raft::test::WalModel model;
    raft::test::Opened log = raft::test::open_wal(files, options);
    REQUIRE(log.wal != nullptr);
    for (int round = 0; round < 3'000; ++round) {
        // Half of the appends are for one group, and the others for any of the most stores.
        const raft::GroupId group = round % 2 == 0 ? 1 : 2 + random() % fsm::stores_max;
        std::vector<raft::test::Part> parts{{.group = group, .hard_state = raft::HardState{1, 1}}};
        raft::Index index = model.groups[group].entries.size();
        for (std::uint64_t left = round % 1'000 == 0 ? 4'500 : 1 + random() % 3; left > 0; --left) {
            const std::string payload = std::to_string(random()) + std::string(random() % 400, 'x');
            parts[0].entries.push_back(raft::test::make_entry(++index, 1, payload));
        }
        REQUIRE(raft::test::append_parts(*log.wal, parts));
        model.apply(parts);
    }
    log.wal.reset();
    log = raft::test::open_wal(files, options);
    REQUIRE_MESSAGE(log.wal != nullptr, log.failure.detail);
    CHECK(model.difference(log.recovered) == "");

    // The small index is full after a few dozen positions.
    for (const std::size_t index_bytes_max : {std::size_t{8} << 20, std::size_t{1'000}}) {
        raft::WalEntryReader reader(files, raft::test::wal_directory, index_bytes_max);
        for (const auto& [group, written] : model.groups) {
            if (group == 1 || group % 64 == 0) {
                require_log_entries(reader, group, written.entries);
            }
        }
    }
}

// ---- the history

struct ArchivedStore : WrittenStore {
    ArchivedStore() : WrittenStore(20'000, 700) { archive->open({{0}}); }

    void write_file(int write_count, std::size_t operation_count) {
        const auto first = std::ssize(events);
        for (int write = 0; write < write_count; ++write) {
            apply(writes.next(operation_count));
        }
        archive->append({.after = archive->end(),
                         .last = {{machine.applied_index()}, machine.utc_ns()},
                         .events = {std::make_shared<const std::vector<fsm::Event>>(
                             events.begin() + first, events.end())},
                         .seals = true});
    }

    history::Timeline write_clock_steps(std::int64_t count) {
        history::Applied applied{.after = archive->end(), .seals = true};
        for (std::int64_t step = 1; step <= count; ++step) {
            v1::SideEffects effects;
            v1::ClockStep& added = *effects.mutable_clock_step();
            added.set_before_ns(machine.utc_ns());
            const std::string command = set_clock(utc_offset_ns + step * step * 1'000'000);
            added.set_index(machine.applied_index());
            added.set_after_ns(machine.utc_ns());
            applied.timeline.add(added);
            history::append_record(
                history::record_of_side_effects(machine.applied_index(), machine.utc_ns()),
                fsm::Redo::side_effects_of(machine, command) + effects.SerializeAsString(),
                applied.side_effects);
        }
        applied.last = {{machine.applied_index()}, machine.utc_ns()};
        archive->append(applied);
        return applied.timeline;
    }

    void require_replay(const fsm::NameBounds& names) {
        history::Replay part{
            .names = names, .events_max = events.size(), .bytes_max = SIZE_MAX, .place = {0}};
        while (part.events.size() < part.events_max && part.place < archive->end().place) {
            REQUIRE(history::replay(*archive, part) <= history::Progress::done);
        }
        require_events(part.events, names);
    }

    void require_changes(const fsm::NameBounds& names) {
        fsm::ChangeScan scan{.ranges = {names}, .limit = 1'000, .place = archive->end().place};
        for (auto progress = history::Progress::more;
             !scan.is_done() && progress != history::Progress::too_old;) {
            progress = history::scan_changes(*archive, scan);
            REQUIRE(progress != history::Progress::failed);
        }
        std::ranges::reverse(scan.changes);
        require_events(scan.changes, names);
    }

    void require_events(const std::vector<fsm::Event>& read, const fsm::NameBounds& names) const {
        const auto describe = [](const fsm::Event& event) {
            return describe_change(event) + " at " + std::to_string(event.time_ns) +
                   fsm::test::describe_attribution(event.attribution);
        };
        const fsm::NameRange range{names.first, names.end};
        std::size_t count = 0;
        for (const fsm::Event& event : events) {
            if (range.contains(event.name)) {
                REQUIRE(count < read.size());
                REQUIRE(describe(read[count++]) == describe(event));
            }
        }
        REQUIRE(count == read.size());
    }

    MemoryFileSystem files;
    history::ArchiveOptions options{.file = {&files, "/history", 7, true, std::uint64_t{64} << 20},
                                    .keep_ns = 86'400 * second_ns,
                                    .cache_bytes_max = 200'000};
    std::optional<history::Archive> archive{options};
};

TEST_CASE_FIXTURE(ArchivedStore, "round trip: the history's files, index pages and digests") {
    write_file(1'100, 30);  // more records than the sections of one file take
    for (int file = 0; file < 170; ++file) {
        write_file(8, 12);
    }
    do {
        archive->retain({.utc_ns = machine.utc_ns(), .may_digest = true});
    } while (archive->status().has_work);
    REQUIRE(std::ranges::count_if(files.paths(), [](const std::string& path) {
                return path.ends_with(".names");
            }) >= 2);

    const fsm::TimedCursor end = archive->end();
    options.cache = std::make_shared<history::ReadCache>();
    archive.emplace(options).open(end);
    require_replay(fsm::NameBounds::of_prefix(""));
    require_replay(fsm::NameBounds::of_prefix("folder-5/"));
    for (int search = 0; search < 20; ++search) {
        const fsm::NameBounds name{events[writes.below(events.size())].name, ""};
        require_replay(name);
        require_changes(name);
    }
}

TEST_CASE_FIXTURE(ArchivedStore, "round trip: the history's clock steps") {
    write_file(1, 1);
    const history::Timeline written = write_clock_steps(history::Timeline::steps_max + 100);
    const fsm::TimedCursor end = archive->end();
    archive.emplace(options).open(end);
    CHECK((archive->status().timeline == written));
}

// ---- the catalog, and the checkpoints of a continuous backup

std::string longest_store_name(std::mt19937_64& random) {
    std::string name = std::to_string(random());
    name.resize(63, 'x');
    return name;
}

struct GrowingCatalog {
    void run(const v1::StoreCommand& command) {
        REQUIRE(catalog.run(command, ++index).status == fsm::Status::ok);
    }
    fsm::StoreId add_store(const std::string& name) {
        v1::StoreCommand command;
        command.mutable_create()->set_name(name);
        command.mutable_create()->set_founder(1);
        command.mutable_create()->set_founding_id(random());
        command.mutable_create()->set_max_bytes(random() >> 20U);
        run(command);
        command.set_publish(index);
        run(command);
        return command.publish();
    }
    std::string use_name() {
        std::string name = longest_store_name(random);
        v1::StoreCommand command;
        command.set_remove(add_store(name));
        run(command);
        return name;
    }
    fsm::Catalog decoded() const {
        const std::string bytes = catalog.encode();
        CHECK(bytes.size() <= fsm::catalog_bytes_max);
        std::optional<fsm::Catalog> read = fsm::Catalog::decode(bytes);
        REQUIRE(read.has_value());
        return *std::move(read);
    }

    std::mt19937_64 random{round_trip_seed};
    fsm::Catalog catalog;
    fsm::Index index = 10;
};

TEST_CASE_FIXTURE(GrowingCatalog, "round trip: a catalog whose tables are full") {
    // With one more, every name counts as used.
    std::vector<std::string> former_names(9'999);
    std::ranges::generate(former_names, [this] { return use_name(); });
    fsm::Catalog read = decoded();
    CHECK(std::ranges::all_of(former_names,
                              [&](const std::string& name) { return read.was_name_used(name); }));
    CHECK_FALSE(read.was_name_used("unused"));
    use_name();
    use_name();

    while (catalog.stores().size() < fsm::stores_max) {
        add_store(longest_store_name(random));
    }
    std::vector<std::uint64_t> ancestors(1'100);
    for (std::uint64_t& id : ancestors) {
        catalog.add_ancestor(id = random(), fsm::latest_version);
    }
    v1::StoreCommand bind;
    bind.set_release(0);
    for (std::size_t i = 0; i < fsm::BoundCertificates::ids_max; ++i) {
        const std::string name = std::to_string(random());
        bind.mutable_certificates()->add_ids(fsm::BoundCertificates::id_of(name));
        if (i < 4'000) {
            bind.mutable_certificate_change()->add_names(name);
        }
    }
    run(bind);

    read = decoded();
    REQUIRE(read.stores().size() == fsm::stores_max);
    for (const auto& [id, store] : catalog.stores()) {
        const fsm::StoreEntry& found = read.stores().at(id);
        REQUIRE((found.name == store.name && found.max_bytes == store.max_bytes &&
                 found.founding_id == store.founding_id && found.is_published()));
    }
    for (const std::uint64_t id : ancestors) {
        REQUIRE(read.has_ancestor(id) == catalog.has_ancestor(id));
    }
    CHECK((read.certificates() == catalog.certificates()));
}

TEST_CASE("round trip: a checkpoint of the most stores and transitions") {
    std::mt19937_64 random(round_trip_seed);
    const auto any_time = [&random] { return static_cast<std::int64_t>(random() >> 1U); };
    CheckpointFile written{.marks = {{"default", {1, 2, 3, Completeness::complete}}}};
    while (written.marks.size() <= fsm::stores_max) {
        written.marks[longest_store_name(random)] = {
            random(), random(), any_time(), Completeness::behind, random(), any_time()};
    }
    while (written.transitions.size() < transitions_max) {
        written.transitions.push_back({any_time(), any_time()});
    }
    MemoryFileSystem files;
    files.set_content("/backup/checkpoint", encode_checkpoint(written));
    const std::optional<CheckpointFile> read = read_checkpoint_file(files, "/backup/checkpoint");
    REQUIRE(read.has_value());
    CHECK((read->marks == written.marks));
    CHECK(std::ranges::equal(read->transitions, written.transitions,
                             [](const BackupPeriod& a, const BackupPeriod& b) {
                                 return a.first_ns == b.first_ns && a.last_ns == b.last_ns;
                             }));
}

}  // namespace
}  // namespace cairn::server::round_trip_test
