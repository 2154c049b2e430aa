#include "server/tools/verify.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "raft/disk/data_directory.h"
#include "raft/disk/recovered_log.h"
#include "raft/disk/wal_reader.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/history/change_file.h"
#include "server/node/apply_entry.h"
#include "server/node/snapshot_service.h"
#include "server/node/value_group.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;

// How a record contradicts those before it, or an empty string.
std::string contradiction(const raft::WalReplay& replay, const raft::WalRecordHeader& record) {
    const auto found = replay.groups.find(record.group);
    if (found == replay.groups.end()) {
        return {};
    }
    const raft::WalGroupState& state = found->second;
    const raft::HardState& before = state.hard_state;
    if (record.type == raft::WalRecordType::hard_state) {
        if (record.term < before.term) {
            return fmt::format("term {} follows term {}", record.term, before.term);
        }
        const bool is_second_vote =
            record.term == before.term && before.voted_for != 0 && record.index != before.voted_for;
        return is_second_vote ? fmt::format("a second vote in term {}", record.term) : "";
    }
    if (record.type != raft::WalRecordType::entry || state.entries.empty() ||
        record.index <= state.entries.front().index ||
        record.index > state.entries.back().index + 1) {
        return {};
    }
    const raft::Entry& previous = state.entries[record.index - 1 - state.entries.front().index];
    if (record.term < previous.term) {
        return fmt::format("entry {} has term {}, but the entry before it has term {}",
                           record.index, record.term, previous.term);
    }
    return record.stamp_ns < previous.stamp_ns
               ? fmt::format("entry {} has an earlier timestamp than the entry before it",
                             record.index)
               : "";
}

class Verifier {
 public:
    Verifier(raft::FileSystem& files, const std::string& directory)
        : files_(files), directory_(directory) {}

    VerifyResult run() {
        std::string error = raft::read_identity(files_, directory_, identity_);
        if (!error.empty()) {
            damage(directory_ + "/identity", std::nullopt, std::move(error));
        }
        check_snapshots();
        check_log();
        check_fit();
        result_.report = report();
        return std::move(result_);
    }

 private:
    // `what` may begin with the name of the file.
    void damage(const std::string& file, std::optional<std::uint64_t> offset, std::string what) {
        if (what.starts_with(file + ": ")) {
            what.erase(0, file.size() + 2);
        }
        Json& damage = damage_.emplace_back(Json{{"file", file}});
        if (offset) {
            damage["offset"] = *offset;
        }
        damage["what"] = std::move(what);
    }

    void check_snapshots();
    void check_snapshot(const std::string& path, const raft::SnapshotId& id);
    std::string objection_to(const raft::SnapshotMeta& meta, const raft::SnapshotId& id) const;
    void check_log();
    void read_log(raft::WalReader& reader);
    void take_segment(const raft::WalReader& reader);
    void check_fit();
    void apply_log(const raft::CoreStart& start);
    Json report() const;

    raft::FileSystem& files_;
    const std::string directory_;
    std::optional<raft::Identity> identity_;
    VerifyResult result_;

    // Parts of the report.
    Json segments_ = Json::array();
    Json snapshots_ = Json::array();
    Json damage_ = Json::array();
    Json notes_ = Json::array();
    std::size_t reserves_ = 0;
    raft::Index first_index_ = 0;
    raft::Index last_index_ = 0;
    raft::Index snapshot_index_ = 0;
    bool log_replaced_ = false;
    bool fits_ = false;

    bool has_snapshot_files_ = false;
    bool newest_snapshot_sound_ = true;
    std::optional<LoadedSnapshot> newest_snapshot_;
    raft::WalReplay replay_;
    bool log_sound_ = true;
};

void Verifier::check_snapshots() {
    const std::string directory = raft::snapshot_directory_of(directory_);
    const raft::IoResult<bool> exists = files_.exists(directory);
    if (exists && !*exists) {
        return;  // a new node has none
    }
    const raft::IoResult<std::vector<std::string>> names = files_.list(directory);
    if (!names) {
        newest_snapshot_sound_ = false;
        damage(directory, std::nullopt, "can't be read: " + names.error().message());
        return;
    }
    // Names have a fixed number of digits, so the last one is the newest.
    for (const std::string& name : *names) {
        const std::string path = directory + "/" + name;
        if (const std::optional<raft::SnapshotId> id = raft::parse_snapshot_name(name)) {
            has_snapshot_files_ = true;
            check_snapshot(path, *id);
        } else {
            notes_.push_back(path + (raft::is_snapshot_temporary_name(name)
                                         ? ": unfinished snapshot; the next start deletes it"
                                         : ": not a Cairn file; ignored"));
        }
    }
}

std::string Verifier::objection_to(const raft::SnapshotMeta& meta,
                                   const raft::SnapshotId& id) const {
    if (raft::id_of(meta) != id) {
        return "the content does not match the file name";
    }
    if (meta.group != value_group) {
        return "belongs to unknown Raft group " + std::to_string(meta.group);
    }
    if (identity_ && meta.cluster_id != identity_->cluster_id) {
        return fmt::format("belongs to cluster {:016x}, not to cluster {:016x}", meta.cluster_id,
                           identity_->cluster_id);
    }
    return {};
}

void Verifier::check_snapshot(const std::string& path, const raft::SnapshotId& id) {
    newest_snapshot_.reset();  // before the next one takes memory
    raft::SnapshotFailure failure;
    newest_snapshot_ = load_snapshot(
        files_, path, [&](const raft::SnapshotMeta& meta) { return objection_to(meta, id); },
        failure);
    newest_snapshot_sound_ = newest_snapshot_.has_value();
    if (!newest_snapshot_) {
        damage(path, failure.offset, failure.detail);
        return;
    }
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

void Verifier::check_log() {
    const std::string directory = raft::wal_directory_of(directory_);
    const raft::IoResult<bool> exists = files_.exists(directory);
    if (!exists || *exists) {
        std::optional<raft::WalOwner> owner;
        if (identity_) {
            owner = raft::WalOwner{identity_->cluster_id, identity_->node_id};
        }
        raft::WalReader reader(files_, directory, owner);
        read_log(reader);
    }
    if (segments_.empty() && log_sound_) {
        // Term and vote are in the log, so it exists before any snapshot.
        const bool was_there = identity_ && identity_->has_log;
        log_sound_ = !was_there && !has_snapshot_files_;
        if (log_sound_) {
            notes_.push_back(directory + ": no log yet");
        } else {
            damage(directory, std::nullopt,
                   was_there ? "the log is missing" : "there is a snapshot, but no log");
        }
    }
    const raft::WalGroupState& state = replay_.groups[value_group];
    result_.hard_state = state.hard_state;
    if (!state.entries.empty()) {
        first_index_ = state.entries.front().index;
        last_index_ = state.entries.back().index;
    }
}

void Verifier::read_log(raft::WalReader& reader) {
    const std::string directory = raft::wal_directory_of(directory_);
    const auto take_fault = [&] {
        const raft::WalFault& fault = reader.fault();
        log_sound_ = false;
        const bool is_io_error = fault.error == raft::WalOpenError::io;
        damage(fault.name.empty() ? directory : directory + "/" + fault.name, fault.offset,
               is_io_error ? "can't be read: " + fault.what : fault.what);
    };
    if (!reader.open()) {
        take_fault();
        return;
    }
    reserves_ = reader.reserve_names().size();
    for (const std::string& name : reader.other_names()) {
        notes_.push_back(directory + "/" + name + ": not a Cairn file; ignored");
    }
    for (raft::WalReader::Step step = reader.next(); step != raft::WalReader::Step::end;
         step = reader.next()) {
        if (reader.has_segment()) {
            take_segment(reader);
        }
        if (step == raft::WalReader::Step::fault) {
            take_fault();
            replay_.forget_entries();
        }
    }
}

void Verifier::take_segment(const raft::WalReader& reader) {
    const raft::WalSegmentScan& scan = reader.scan();
    const std::string file = raft::wal_directory_of(directory_) + "/" + reader.name();
    raft::Index first_index = 0;
    raft::Index last_index = 0;
    for (const raft::WalRecord& record : scan.records) {
        std::string wrong = contradiction(replay_, record.header);
        if (const std::string gap = replay_.apply(record); wrong.empty()) {
            wrong = gap;
        }
        if (!wrong.empty()) {
            log_sound_ = false;
            damage(file, record.offset, fmt::format("{}, at offset {}", wrong, record.offset));
            replay_.forget_entries();
        }
        if (record.header.type == raft::WalRecordType::entry) {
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

void Verifier::check_fit() {
    last_index_ = std::max(last_index_, snapshot_index_);
    if (!log_sound_ || !newest_snapshot_sound_) {
        return;
    }
    raft::LogPosition base;
    raft::Configuration configuration;  // the founders' is missing; only a node needs it
    if (newest_snapshot_) {
        const raft::SnapshotMeta& meta = newest_snapshot_->meta;
        base = {meta.last_included_index, meta.last_included_term, meta.last_included_stamp_ns};
        configuration = meta.configuration;
    }
    raft::RecoveryFailure failure;
    const std::optional<raft::RecoveredLog> log =
        raft::recover_log(base, configuration, std::move(replay_.groups[value_group]), failure);
    if (!log) {
        damage(directory_, std::nullopt, failure.text);
        return;
    }
    result_.hard_state = log->start.hard_state;
    log_replaced_ = log->log_replaced;
    const std::deque<raft::Entry>& entries = log->start.entries;
    std::string wrong;
    if (!entries.empty() && entries.back().term > result_.hard_state.term) {
        wrong = fmt::format("entry {} has term {}, but the node is only in term {}",
                            entries.back().index, entries.back().term, result_.hard_state.term);
    } else if (!entries.empty() && newest_snapshot_ &&
               (entries.front().stamp_ns < base.stamp_ns || entries.front().term < base.term)) {
        wrong = fmt::format("entry {} is older than the snapshot that it follows",
                            entries.front().index);
    }
    if (!wrong.empty()) {
        damage(raft::wal_directory_of(directory_), std::nullopt, std::move(wrong));
        return;
    }
    fits_ = true;
    apply_log(log->start);
}

void Verifier::apply_log(const raft::CoreStart& start) {
    fsm::StateMachine& state = result_.state;
    if (newest_snapshot_) {
        state = std::move(newest_snapshot_->state);
    }
    result_.last = start.base;
    result_.configuration = start.configuration;
    std::vector<fsm::Event> events;
    for (const raft::Entry& entry : start.entries) {
        apply_entry(entry, state, events);
        events.clear();
        result_.last = {entry.index, entry.term, entry.stamp_ns};
        if (entry.kind == raft::EntryKind::configuration &&
            !raft::decode_configuration(entry.payload.view(), result_.configuration)) {
            damage(raft::wal_directory_of(directory_), std::nullopt,
                   fmt::format("entry {} has an invalid list of members", entry.index));
            fits_ = false;
            return;
        }
    }
}

Json Verifier::report() const {
    Json report{{"directory", directory_}, {"sound", damage_.empty()}};
    if (identity_) {
        report["cluster_id"] = hexadecimal(identity_->cluster_id);
        report["node_id"] = identity_->node_id;
    }
    report["term"] = result_.hard_state.term;
    report["voted_for"] = result_.hard_state.voted_for;
    report["first_index"] = first_index_;
    report["last_index"] = last_index_;
    report["snapshot_index"] = snapshot_index_;
    report["fits"] = fits_;
    report["log_replaced"] = log_replaced_;
    if (fits_) {
        describe_usage(result_.state, report);
        report["access_tokens"] = count_access_tokens(result_.state);
        report["digest"] = hexadecimal(result_.state.digest());
    }
    report["segments"] = segments_;
    report["reserves"] = reserves_;
    report["snapshots"] = snapshots_;
    report["damage"] = damage_;
    report["notes"] = notes_;
    return report;
}

raft::IoResult<void> check_history_file(raft::FileSystem& files, const std::string& path) {
    const auto file = history::ChangeFile::open(files, path);
    RAFT_RETURN_IF_FAILED(file);
    for (int section = 0; section < (*file)->section_count(); ++section) {
        RAFT_RETURN_IF_FAILED((*file)->read_section(section));
    }
    return (*file)->visit_names("", [](std::string_view, const auto&) { return true; });
}

// A number, or a string in which a terminal finds nothing to act on.
std::string shown(const Json& json) {
    return json.is_string() ? printable(json.get_ref<const std::string&>()) : json.dump();
}

std::string counted(const Json& count, std::string_view singular) {
    return fmt::format("{} {}{}", count.dump(), singular, count == 1 ? "" : "s");
}

// The values, and the access tokens if there are any, in a snapshot or the whole directory.
std::string state_text(const Json& report) {
    const Json& tokens = report["access_tokens"];
    return counted(report["values"], "value") +
           (tokens == 0 ? "" : ", " + counted(tokens, "access token"));
}

std::string usage_text(const Json& report) {
    const std::string used = byte_size_text(report["data_bytes"].get<std::uint64_t>());
    return !report.contains("limits")
               ? used
               : used + " of " +
                     byte_size_text(report["limits"]["data_bytes"].get<std::uint64_t>());
}

std::string segment_text(const Json& segment) {
    std::string text =
        fmt::format("{}: {} in {}", shown(segment["file"]), counted(segment["records"], "record"),
                    counted(segment["appends"], "write"));
    if (segment["first_index"] != 0) {
        text += fmt::format(", entries {} to {}", shown(segment["first_index"]),
                            shown(segment["last_index"]));
    }
    text += ", ends at offset " + shown(segment["end_offset"]);
    if (segment["tail"] == "torn") {
        text += "; the last record is incomplete, as after a crash; the next start removes it";
    } else if (segment["tail"] != "blank") {
        text += "; followed by old data from an earlier use of the file, or an incomplete record";
    }
    return text + "\n";
}

std::string summary_text(const Json& report) {
    const Json& damage = report["damage"];
    std::string text = damage.empty() ? "intact: "
                                      : fmt::format("CORRUPT, {}; readable data: ",
                                                    counted(damage.size(), "problem"));
    if (report.contains("cluster_id")) {
        text += fmt::format("cluster {}, node {}, ", shown(report["cluster_id"]),
                            shown(report["node_id"]));
    }
    text += fmt::format(
        "term {}, {}, first index {}, last index {}, snapshot index {}", shown(report["term"]),
        report["voted_for"] == 0 ? "no vote" : "vote for node " + shown(report["voted_for"]),
        shown(report["first_index"]), shown(report["last_index"]), shown(report["snapshot_index"]));
    if (report["fits"] == true) {
        text += fmt::format(", {}, digest {}", state_text(report), shown(report["digest"]));
    }
    return text + "\n";
}

}  // namespace

void verify_history(raft::FileSystem& files, const std::string& directory, Json& report) {
    const std::string folder = directory + "/history/";
    Json warnings = Json::array();
    const auto warn = [&](const std::string& file, const boost::system::error_code& error) {
        const std::string cause =
            error == history::damage_error() ? "corrupt" : "can't be read: " + error.message();
        warnings.push_back({{"file", file},
                            {"what", cause + "; this shortens the history, but no value is lost"}});
    };
    const raft::IoResult<std::vector<std::string>> names = files.list(folder);
    if (!names && !raft::is_missing(names.error())) {
        warn(folder, names.error());
    }
    // The next start writes the unfinished files again, from the log or from other nodes.
    std::vector<std::string> sealed = names ? *names : std::vector<std::string>();
    std::erase_if(sealed, [](const std::string& name) { return !name.ends_with(".changes"); });
    for (const std::string& name : sealed) {
        if (const raft::IoResult<void> read = check_history_file(files, folder + name); !read) {
            warn(folder + name, read.error());
        }
    }
    report["history_files"] = sealed.size();
    report["warnings"] = std::move(warnings);
}

std::string verify_text(const Json& report) {
    std::string text;
    if (report.contains("cluster_id")) {
        text += fmt::format("{}/identity: cluster {}, node {}\n", shown(report["directory"]),
                            shown(report["cluster_id"]), shown(report["node_id"]));
    }
    for (const Json& segment : report["segments"]) {
        text += segment_text(segment);
    }
    for (const Json& snapshot : report["snapshots"]) {
        text += fmt::format("{}: index {}, term {}, {}, {}, digest {}, data {}\n",
                            shown(snapshot["file"]), shown(snapshot["index"]),
                            shown(snapshot["term"]), counted(snapshot["bytes"], "byte"),
                            state_text(snapshot), shown(snapshot["digest"]), usage_text(snapshot));
    }
    text += "log and snapshot: ";
    if (report["fits"] != true) {
        text += "inconsistent, or not compared because of the problems below\n";
    } else if (report["log_replaced"] == true) {
        text +=
            "the log doesn't continue the snapshot, as after a crash while a snapshot was "
            "installed; the next start discards the log\n";
    } else {
        text += "consistent\n";
    }
    if (report["fits"] == true) {
        text += "data: " + usage_text(report) + "\n";
    }
    if (report.contains("history_files")) {
        text += "history: " + counted(report["history_files"], "file") + "\n";
        for (const Json& warning : report["warnings"]) {
            text +=
                fmt::format("warning: {}: {}\n", shown(warning["file"]), shown(warning["what"]));
        }
    }
    for (const Json& note : report["notes"]) {
        text += "note: " + shown(note) + "\n";
    }
    for (const Json& damage : report["damage"]) {
        text += fmt::format("problem: {}: {}\n", shown(damage["file"]), shown(damage["what"]));
    }
    return text + summary_text(report);
}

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

std::string refuse_directory(raft::FileSystem& files, const std::string& directory) {
    const raft::IoResult<std::vector<std::string>> names = files.list(directory);
    if (!names) {
        return in_quotes(directory, 1000) + ": " + names.error().message();
    }
    for (const char* const name : {"identity", "wal", "snapshot"}) {
        if (std::ranges::find(*names, name) != names->end()) {
            return {};
        }
    }
    return in_quotes(directory, 1000) + ": not a data directory; the identity file is missing";
}

std::optional<VerifyResult> verify_data_directory(raft::FileSystem& files,
                                                  const std::string& directory,
                                                  std::string& refusal) {
    refusal = refuse_directory(files, directory);
    if (!refusal.empty()) {
        return std::nullopt;
    }
    return Verifier(files, directory).run();
}

std::optional<LoadedSnapshot> load_snapshot(
    raft::FileSystem& files, const std::string& path,
    const std::function<std::string(const raft::SnapshotMeta&)>& objection,
    raft::SnapshotFailure& failure) {
    const auto fail = [&](const std::string& detail, std::optional<std::uint64_t> offset) {
        failure = {raft::SnapshotError::damaged, detail, offset};
        return std::nullopt;
    };
    const std::unique_ptr<raft::SnapshotReader> reader =
        raft::SnapshotReader::open(files, path, failure);
    if (!reader) {
        return std::nullopt;
    }
    if (const std::string wrong = objection(reader->meta()); !wrong.empty()) {
        return fail(path + ": " + wrong, 0);
    }
    if (const raft::IoResult<void> verified = reader->verify(); !verified) {
        return fail(reader->damage().empty()
                        ? path + ": can't be read: " + verified.error().message()
                        : reader->damage(),
                    reader->damage_offset());
    }
    fsm::LoadFailure unloadable;
    std::optional<fsm::StateMachine> state = load_state_machine(*reader, unloadable);
    if (!state) {
        return fail(path + ": can't load the values: " + unloadable.text, std::nullopt);
    }
    return LoadedSnapshot{reader->meta(), reader->content(), reader->file_bytes(),
                          *std::move(state)};
}

}  // namespace cairn::server
