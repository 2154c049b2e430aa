#include "server/tools/verify.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "raft/disk/data_directory.h"
#include "raft/disk/recovered_log.h"
#include "raft/disk/wal_reader.h"
#include "server/backup/stores.h"
#include "server/base/printable.h"
#include "server/node/stored_data.h"
#include "server/store/apply_entry.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;

// Says how a record contradicts those before it, if it does.
std::optional<std::string> contradiction(const raft::WalReplay& replay,
                                         const raft::WalRecordHeader& record) {
    const auto found = replay.groups.find(record.group);
    if (found == replay.groups.end()) {
        return std::nullopt;
    }
    const raft::WalGroupState& state = found->second;
    const raft::HardState& before = state.hard_state;
    if (record.type == raft::WalRecordType::hard_state) {
        if (record.term < before.term) {
            return fmt::format("term {} follows term {}", record.term, before.term);
        }
        const bool is_second_vote =
            record.term == before.term && before.voted_for != 0 && record.index != before.voted_for;
        if (is_second_vote) {
            return fmt::format("a second vote in term {}", record.term);
        }
        return std::nullopt;
    }
    if (record.type != raft::WalRecordType::entry || state.entries.empty() ||
        record.index <= state.entries.front().index ||
        record.index > state.entries.back().index + 1) {
        return std::nullopt;
    }
    const raft::Entry& previous = state.entries[record.index - 1 - state.entries.front().index];
    if (record.term < previous.term) {
        return fmt::format("entry {} has term {}, but the entry before it has term {}",
                           record.index, record.term, previous.term);
    }
    if (record.stamp_ns < previous.stamp_ns) {
        return fmt::format("entry {} has an earlier timestamp than the entry before it",
                           record.index);
    }
    return std::nullopt;
}

// What the checks of one data directory share.
struct Verification {
    // `what` may begin with the name of the file.
    void damage(const std::string& file, std::optional<std::uint64_t> offset, std::string what) {
        if (what.starts_with(file + ": ")) {
            what.erase(0, file.size() + 2);
        }
        Json& added = damages.emplace_back(Json{{"file", file}});
        if (offset) {
            added["offset"] = *offset;
        }
        added["what"] = std::move(what);
    }

    raft::FileSystem& files;
    std::string directory;
    std::optional<raft::Identity> identity;
    Json damages = Json::array();
    Json notes = Json::array();
    raft::WalEntryReader log{files, raft::wal_directory_of(directory)};
};

// Checks the snapshots of one store, and then that its part of the log fits them.
class StoreVerifier {
 public:
    StoreVerifier(Verification& shared, fsm::StoreId id, VerifiedStore& result)
        : shared_(shared),
          id_(id),
          directory_(id == fsm::default_store_id ? shared.directory
                                                 : store_directory_of(shared.directory, id)),
          result_(result) {}

    void check_snapshots();
    void check_fit(raft::WalGroupState logged, bool is_log_sound);
    // Adds all but the snapshots to a report.
    void describe(Json& report) const;

    const Json& snapshots() const { return snapshots_; }
    bool has_snapshot_files() const { return has_snapshot_files_; }
    raft::Index snapshot_index() const { return snapshot_index_; }
    // Returns the newest snapshot's catalog, or null if that snapshot is damaged. Call it before
    // check_fit().
    fsm::SharedCatalog snapshot_catalog() const {
        if (!newest_snapshot_sound_) {
            return nullptr;
        }
        return (newest_snapshot_ ? newest_snapshot_->state : result_.state).catalog();
    }

 private:
    void check_snapshot(const std::string& path, const raft::SnapshotId& id);
    Expected<> check_meta(const raft::SnapshotMeta& meta, const raft::SnapshotId& id) const;
    void apply_log(const raft::CoreStart& start);
    void log_damage(const std::string& what) {
        shared_.damage(
            raft::wal_directory_of(shared_.directory), std::nullopt,
            id_ == fsm::default_store_id ? what : fmt::format("in Raft group {}, {}", id_, what));
    }

    Verification& shared_;
    fsm::StoreId id_;
    std::string directory_;
    VerifiedStore& result_;

    // Parts of the report.
    Json snapshots_ = Json::array();
    raft::Index first_index_ = 0;
    raft::Index last_index_ = 0;
    raft::Index snapshot_index_ = 0;
    bool log_replaced_ = false;

    bool has_snapshot_files_ = false;
    bool newest_snapshot_sound_ = true;
    std::optional<LoadedSnapshot> newest_snapshot_;
};

void StoreVerifier::check_snapshots() {
    const std::string directory = raft::snapshot_directory_of(directory_);
    const raft::IoResult<std::vector<std::string>> names = list_if_there(shared_.files, directory);
    if (!names) {
        newest_snapshot_sound_ = false;
        shared_.damage(directory, std::nullopt, "can't be read: " + names.error().message());
        return;
    }
    // Names have a fixed number of digits, so the last one is the newest.
    for (const std::string& name : *names) {
        const std::string path = directory + "/" + name;
        if (const std::optional<raft::SnapshotId> id = raft::parse_snapshot_name(name)) {
            has_snapshot_files_ = true;
            check_snapshot(path, *id);
        } else {
            shared_.notes.push_back(path + (raft::is_snapshot_temporary_name(name)
                                                ? ": unfinished snapshot; the next start deletes it"
                                                : ": not a Cairn file; ignored"));
        }
    }
}

Expected<> StoreVerifier::check_meta(const raft::SnapshotMeta& meta,
                                     const raft::SnapshotId& id) const {
    if (raft::id_of(meta) != id) {
        return Error::damaged("the content does not match the file name");
    }
    if (meta.group != id_) {
        return Error::damaged("belongs to another store, Raft group " + std::to_string(meta.group));
    }
    if (shared_.identity && meta.cluster_id != shared_.identity->cluster_id) {
        return Error::damaged(fmt::format("belongs to cluster {:016x}, not to cluster {:016x}",
                                          meta.cluster_id, shared_.identity->cluster_id));
    }
    return {};
}

void StoreVerifier::check_snapshot(const std::string& path, const raft::SnapshotId& id) {
    newest_snapshot_.reset();  // frees its memory before the next snapshot is loaded
    auto loaded = load_snapshot(
        shared_.files, path, [&](const raft::SnapshotMeta& meta) { return check_meta(meta, id); });
    newest_snapshot_sound_ = loaded.has_value();
    if (!loaded) {
        shared_.damage(path, loaded.error().offset, loaded.error().detail);
        return;
    }
    newest_snapshot_ = *std::move(loaded);
    const auto& [meta, content, file_bytes, state] = *newest_snapshot_;
    snapshot_index_ = meta.last_included_index;
    snapshots_.push_back({{"file", path},
                          {"index", meta.last_included_index},
                          {"term", meta.last_included_term},
                          {"stamp_ns", meta.last_included_stamp_ns},
                          {"bytes", content.bytes},
                          {"access_tokens", count_access_tokens(state)},
                          {"digest", hexadecimal(state.digest())}});
    describe_usage(state, snapshots_.back());
}

void StoreVerifier::check_fit(raft::WalGroupState logged, bool is_log_sound) {
    result_.hard_state = logged.hard_state;
    if (!logged.entries.empty()) {
        first_index_ =
            logged.stored.empty() ? logged.entries.front().index : logged.stored.front().first;
        last_index_ = logged.entries.back().index;
    }
    last_index_ = std::max(last_index_, snapshot_index_);
    if (!is_log_sound || !newest_snapshot_sound_) {
        return;
    }
    raft::LogPosition base;
    raft::Configuration configuration;  // verification doesn't need the initial members
    if (newest_snapshot_) {
        const raft::SnapshotMeta& meta = newest_snapshot_->meta;
        base = {meta.last_included_index, meta.last_included_term, meta.last_included_stamp_ns};
        configuration = meta.configuration;
    }
    fsm::StateMachine state =
        newest_snapshot_ ? std::move(newest_snapshot_->state) : fsm::StateMachine();
    raft::RecoveryFailure failure;
    const std::optional<raft::RecoveredLog> log =
        raft::recover_log(base, configuration, std::move(logged), failure);
    if (!log) {
        shared_.damage(directory_, std::nullopt, failure.text);
        return;
    }
    result_.hard_state = log->start.hard_state;
    log_replaced_ = log->log_replaced;
    const std::deque<raft::Entry>& entries = log->start.entries;
    if (!entries.empty() && entries.back().term > result_.hard_state.term) {
        return log_damage(fmt::format("entry {} has term {}, but the node is only in term {}",
                                      entries.back().index, entries.back().term,
                                      result_.hard_state.term));
    }
    if (!entries.empty() && newest_snapshot_ &&
        (entries.front().stamp_ns < base.stamp_ns || entries.front().term < base.term)) {
        return log_damage(fmt::format("entry {} is older than the snapshot that it follows",
                                      entries.front().index));
    }
    result_.fits = true;
    result_.state = std::move(state);
    apply_log(log->start);
}

void StoreVerifier::apply_log(const raft::CoreStart& start) {
    fsm::StateMachine& state = result_.state;
    result_.last = start.base;
    result_.configuration = start.configuration;
    std::vector<fsm::Event> events;
    const auto apply = [&](std::span<const raft::Entry> entries) {
        for (const raft::Entry& entry : entries) {
            apply_entry(entry, state, events, false);
            events.clear();
        }
    };
    if (!start.stored.empty()) {
        state.limit_history({.events_max = 0});  // as a node's start does
    }
    if (const auto read = shared_.log.read_all(id_, start.stored, apply); !read) {
        log_damage("can't read the entries before the checkpoint: " + read.error().message());
        result_.fits = false;
        return;
    }
    for (const raft::Entry& entry : start.entries) {
        apply({&entry, 1});
        result_.last = {entry.index, entry.term, entry.stamp_ns};
        if (entry.kind == raft::EntryKind::configuration &&
            !raft::decode_configuration(entry.payload.view(), result_.configuration)) {
            log_damage(fmt::format("entry {} has an invalid list of members", entry.index));
            result_.fits = false;
            return;
        }
    }
}

void StoreVerifier::describe(Json& report) const {
    report["term"] = result_.hard_state.term;
    report["voted_for"] = result_.hard_state.voted_for;
    report["first_index"] = first_index_;
    report["last_index"] = last_index_;
    report["snapshot_index"] = snapshot_index_;
    report["fits"] = result_.fits;
    report["log_replaced"] = log_replaced_;
    if (result_.fits) {
        describe_usage(result_.state, report);
        report["access_tokens"] = count_access_tokens(result_.state);
        report["digest"] = hexadecimal(result_.state.digest());
    }
}

class Verifier {
 public:
    Verifier(raft::FileSystem& files, const std::string& path) : shared_{files, path, {}} {}

    VerifyResult run();

 private:
    void check_log(bool has_snapshot_files);
    void read_log(raft::WalReader& reader);
    void take_segment(const raft::WalReader& reader);
    std::set<fsm::StoreId> list_stores();
    // The arguments come from the default store's newest snapshot. Returns each store's report.
    Json check_stores(const fsm::SharedCatalog& catalog, raft::Index snapshot_index);
    // Returns the names of the stores that have neither data nor damaged files.
    Json check_absent_stores();

    Verification shared_;
    VerifyResult result_;
    Json segments_ = Json::array();
    std::size_t reserves_ = 0;
    raft::WalReplay replay_;
    bool log_sound_ = true;
};

void Verifier::check_log(bool has_snapshot_files) {
    const std::string directory = raft::wal_directory_of(shared_.directory);
    const raft::IoResult<bool> exists = shared_.files.exists(directory);
    if (!exists || *exists) {
        std::optional<raft::WalOwner> owner;
        if (shared_.identity) {
            owner = raft::WalOwner{shared_.identity->cluster_id, shared_.identity->node_id};
        }
        raft::WalReader reader(shared_.files, directory, owner);
        read_log(reader);
    }
    if (segments_.empty() && log_sound_) {
        // Term and vote are in the log, so it exists before any snapshot.
        const bool was_there = shared_.identity && shared_.identity->has_log;
        log_sound_ = !was_there && !has_snapshot_files;
        if (log_sound_) {
            shared_.notes.push_back(directory + ": no log yet");
        } else {
            shared_.damage(directory, std::nullopt,
                           was_there ? "the log is missing" : "there is a snapshot, but no log");
        }
    }
}

void Verifier::read_log(raft::WalReader& reader) {
    const std::string directory = raft::wal_directory_of(shared_.directory);
    const auto take_fault = [&] {
        const raft::WalFault& fault = reader.fault();
        log_sound_ = false;
        const bool is_io_error = fault.error == raft::WalOpenError::io;
        shared_.damage(fault.name.empty() ? directory : directory + "/" + fault.name, fault.offset,
                       is_io_error ? "can't be read: " + fault.what : fault.what);
    };
    if (!reader.open()) {
        take_fault();
        return;
    }
    reserves_ = reader.reserve_names().size();
    for (const std::string& name : reader.other_names()) {
        shared_.notes.push_back(directory + "/" + name + ": not a Cairn file; ignored");
    }
    for (raft::WalReader::Step step = reader.next(); step != raft::WalReader::Step::end;
         step = reader.next()) {
        if (reader.has_segment()) {
            take_segment(reader);
            shared_.log.add_segment(reader);
        }
        if (step == raft::WalReader::Step::fault) {
            take_fault();
            replay_.forget_entries();
        }
    }
}

void Verifier::take_segment(const raft::WalReader& reader) {
    const raft::WalSegmentScan& scan = reader.scan();
    const std::string file = raft::wal_directory_of(shared_.directory) + "/" + reader.name();
    raft::Index first_index = 0;
    raft::Index last_index = 0;
    for (const raft::WalRecord& record : scan.records) {
        std::optional<std::string> wrong = contradiction(replay_, record.header);
        if (const std::string gap = replay_.apply(record); !wrong && !gap.empty()) {
            wrong = gap;
        }
        if (wrong) {
            log_sound_ = false;
            shared_.damage(file, record.offset,
                           fmt::format("{}, at offset {}", *wrong, record.offset));
            replay_.forget_entries();
        }
        if (record.header.type == raft::WalRecordType::entry &&
            record.header.group == fsm::default_store_id) {
            const raft::Index index = record.header.index;
            first_index = first_index == 0 ? index : std::min(first_index, index);
            last_index = std::max(last_index, index);
        }
    }
    raft::WalTail tail = raft::WalTail::blank;
    if (reader.is_newest() && scan.corruption.empty()) {
        tail = raft::examine_wal_tail(reader.bytes(), reader.header(), scan);
    }
    segments_.push_back({{"file", file},
                         {"newest", reader.is_newest()},
                         {"epoch", reader.header().epoch},
                         {"appends", scan.next_sequence - reader.header().append_sequence_base},
                         {"records", scan.records.size()},
                         {"first_index", first_index},
                         {"last_index", last_index},
                         {"end_offset", scan.end_offset},
                         {"tail", tail == raft::WalTail::blank  ? "blank"
                                  : tail == raft::WalTail::torn ? "torn"
                                                                : "other bytes"}});
}

std::set<fsm::StoreId> Verifier::list_stores() {
    const std::string directory = raft::stores_directory_of(shared_.directory);
    const raft::IoResult<std::vector<std::string>> names = list_if_there(shared_.files, directory);
    if (!names) {
        shared_.damage(directory, std::nullopt, "can't be read: " + names.error().message());
        return {};
    }
    std::set<fsm::StoreId> ids;
    for (const std::string& name : *names) {
        if (const fsm::StoreId id = store_id_of(name); id != 0) {
            ids.insert(id);
        } else {
            shared_.notes.push_back(fmt::format("{}/{}: {}", directory, name,
                                                name.starts_with("upload-")
                                                    ? "unfinished upload; the next start deletes it"
                                                    : "not a Cairn file; ignored"));
        }
    }
    return ids;
}

// The rules are those of a node's start, in server/node/stored_data.cc.
Json Verifier::check_stores(const fsm::SharedCatalog& catalog, raft::Index snapshot_index) {
    const std::set<fsm::StoreId> on_disk = list_stores();
    std::set<fsm::StoreId> ids = on_disk;
    for (const auto& [id, group] : replay_.groups) {
        // Without the catalog, a group without files may as well be a deleted store.
        if (id != fsm::default_store_id && catalog) {
            ids.insert(id);
        }
    }
    Json reports = Json::array();
    for (const fsm::StoreId id : ids) {
        const std::string directory = store_directory_of(shared_.directory, id);
        const fsm::StoreEntry* const earlier = catalog ? catalog->find(id) : nullptr;
        if ((shared_.identity && shared_.identity->tombstones.contains(id)) ||
            (catalog && id <= snapshot_index && earlier == nullptr)) {
            if (on_disk.contains(id)) {
                shared_.notes.push_back(directory + ": deleted store; the next start removes it");
            }
            continue;
        }
        const std::size_t earlier_damages = shared_.damages.size();
        if (!on_disk.contains(id)) {
            shared_.damage(directory, std::nullopt, "missing, but the log has this store");
        }
        Json report{{"id", id}};
        const fsm::StoreEntry* const latest = result_.state.catalog()->find(id);
        if (const fsm::StoreEntry* const entry = latest != nullptr ? latest : earlier) {
            report["name"] = entry->name;
        }
        report["directory"] = directory;
        StoreVerifier store(shared_, id, result_.stores[id]);
        store.check_snapshots();
        store.check_fit(std::move(replay_.groups[id]),
                        log_sound_ && catalog && on_disk.contains(id));
        for (std::size_t i = earlier_damages; i < shared_.damages.size(); ++i) {
            shared_.damages[i]["store"] = report.value("name", std::to_string(id));
        }
        store.describe(report);
        report["snapshots"] = store.snapshots();
        reports.push_back(std::move(report));
    }
    return reports;
}

// A node may have stopped before it received a new store, unless it is the only voter.
Json Verifier::check_absent_stores() {
    const raft::Configuration& members = result_.configuration;
    const bool is_alone = shared_.identity && !members.is_joint() &&
                          members.voters == std::vector{shared_.identity->node_id};
    Json names = Json::array();
    for (const auto& [id, store] : result_.state.catalog()->stores()) {
        const bool is_damaged = result_.stores.contains(id) && !result_.stores[id].fits;
        if (!store.is_published() || is_damaged || result_.has_data_of(id)) {
            continue;
        }
        names.push_back(store.name);
        if (is_alone) {
            shared_.damage(store_directory_of(shared_.directory, id), std::nullopt,
                           "the snapshot is missing");
            shared_.damages.back()["store"] = store.name;
        }
    }
    return names;
}

VerifyResult Verifier::run() {
    std::string error = raft::read_identity(shared_.files, shared_.directory, shared_.identity);
    if (!error.empty()) {
        shared_.damage(shared_.directory + "/identity", std::nullopt, std::move(error));
    }
    StoreVerifier first(shared_, fsm::default_store_id, result_);
    first.check_snapshots();
    const fsm::SharedCatalog catalog = first.snapshot_catalog();
    check_log(first.has_snapshot_files());
    first.check_fit(std::move(replay_.groups[fsm::default_store_id]), log_sound_);
    Json stores = check_stores(catalog, first.snapshot_index());
    Json absent = check_absent_stores();

    Json& report = result_.report;
    report = {{"directory", shared_.directory}, {"sound", shared_.damages.empty()}};
    if (shared_.identity) {
        report["cluster_id"] = hexadecimal(shared_.identity->cluster_id);
        report["node_id"] = shared_.identity->node_id;
    }
    first.describe(report);
    report["segments"] = segments_;
    report["reserves"] = reserves_;
    report["snapshots"] = first.snapshots();
    if (!stores.empty()) {
        report["stores"] = std::move(stores);
    }
    if (!absent.empty()) {
        report["stores_without_data"] = std::move(absent);
    }
    report["damage"] = shared_.damages;
    report["notes"] = shared_.notes;
    return std::move(result_);
}

}  // namespace

Json describe_limits(const fsm::Limits& limits) {
    return {{"data_bytes", limits.data_bytes_max},
            {"versions_bytes", limits.versions_bytes_max},
            {"idempotency_keys", limits.outcomes_max},
            {"idempotency_bytes", limits.outcome_bytes_max}};
}

void describe_usage(const fsm::StateMachine& state, Json& json) {
    json["values"] = state.size();
    json["data_bytes"] = state.values().usage().bytes;
    if (state.limits().data_bytes_max != fsm::Limits::none) {
        json["limits"] = describe_limits(state.limits());
    }
}

std::ptrdiff_t count_access_tokens(const fsm::StateMachine& state) {
    return std::ranges::count(state.tokens()->tokens(), fsm::Token::Kind::token, &fsm::Token::kind);
}

Expected<> require_data_directory(raft::FileSystem& files, const std::string& directory) {
    const raft::IoResult<std::vector<std::string>> names = files.list(directory);
    if (!names) {
        return Error::at(in_quotes(directory, 1000), names.error());
    }
    for (const char* const name : {"identity", "wal", "snapshot"}) {
        if (std::ranges::find(*names, name) != names->end()) {
            return {};
        }
    }
    return Error::invalid(in_quotes(directory, 1000) +
                          ": not a data directory; the identity file is missing");
}

Expected<VerifyResult> verify_data_directory(raft::FileSystem& files,
                                             const std::string& directory) {
    RAFT_RETURN_IF_FAILED(require_data_directory(files, directory));
    VerifyResult result = Verifier(files, directory).run();
    // The files of a later release can't be judged, and must not be called corrupt.
    for (const auto& damage : result.report["damage"]) {
        if (std::string what = damage.value("what", ""); what.ends_with(fsm::upgrade_advice)) {
            return Error::refused(std::move(what));
        }
    }
    return result;
}

}  // namespace cairn::server
