#include "server/tools/dump.h"

#include <array>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/command.h"
#include "fsm/state_machine.h"
#include "fsm/text.h"
#include "fsm/tokens.h"
#include "fsm/transaction.h"
#include "raft/disk/data_directory.h"
#include "raft/disk/snapshot_reader.h"
#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/node/snapshot_service.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;
using Input = ::atomix::multiraft::atomic::value::v1::AtomicValueInput;

constexpr std::size_t value_bytes_shown_max = 64;

// `key`, or `key`_base64 if the text isn't UTF-8.
void describe_text(const std::string& key, std::string_view text, Json& json) {
    if (fsm::is_valid_utf8(text)) {
        json[key] = text;
    } else {
        std::string base64;
        append_base64(text, base64);
        json[key + "_base64"] = base64;
    }
}

template <class Written>
void describe_written(const Written& input, bool with_values, Json& json) {
    describe_value(input.value(), with_values, json);
    if (input.has_ttl()) {
        const std::optional<std::int64_t> ttl_ns = fsm::ttl_ns_of(input.ttl());
        json["ttl"] = ttl_ns ? format_duration(*ttl_ns) : "invalid";
    }
}

void describe_input(const Input& input, bool with_values, Json& json) {
    switch (input.input_case()) {
        case Input::kGet:
            json["does"] = "get";
            return;
        case Input::kSet:
            json["does"] = "set";
            describe_written(input.set(), with_values, json);
            return;
        case Input::kUpdate:
            json["does"] = "update";
            describe_written(input.update(), with_values, json);
            json["prev_index"] = input.update().prev_index();
            return;
        case Input::kDelete:
            json["does"] = "delete";
            json["prev_index"] = input.delete_().prev_index();
            return;
        default:
            json["does"] = "invalid command";
            return;
    }
}

Json describe_put(const v1::TransactionOperation::Put& put, bool with_values) {
    Json json;
    describe_text("name", fsm::any_name(put), json);
    describe_written(put, with_values, json);
    if (!fsm::any_lease(put).empty()) {
        describe_text("lease", fsm::any_lease(put), json);
    }
    if (put.keep_expiry()) {
        json["keep_expiry"] = true;
    }
    return json;
}

// Without its hash.
void describe_token(const fsm::Token& token, Json& json) {
    constexpr std::array kinds{"token", "login", "session"};
    constexpr std::array accesses{"none", "read", "write", "admin", "backup"};
    const auto name_of = [](const auto& names, auto number) {
        const auto place = static_cast<std::size_t>(number);
        return place < names.size() ? names[place] : "invalid";
    };
    json["id"] = hexadecimal(token.id);
    json["type"] = name_of(kinds, token.kind);
    if (token.parent != 0) {
        json["parent"] = hexadecimal(token.parent);
    }
    if (!token.name.empty()) {
        describe_text("name", token.name, json);
    }
    if (!token.certificate.empty()) {
        describe_text("certificate", token.certificate, json);
    }
    Json grants = Json::array();
    for (const fsm::Grant& grant : token.grants) {
        Json& described = grants.emplace_back(Json{{"access", name_of(accesses, grant.access)}});
        describe_text("prefix", grant.prefix, described);
        if (grant.max_bytes != 0) {
            described["max_bytes"] = grant.max_bytes;
        }
    }
    json["grants"] = std::move(grants);
}

void describe_token_command(const v1::TokenCommand& command, Json& json) {
    json["does"] = command.create_size() > 0 ? "create_tokens" : "revoke_token";
    if (command.revoke() != 0) {
        json["id"] = hexadecimal(command.revoke());
    }
    if (command.by_operator()) {
        json["by_operator"] = true;
    }
    for (const v1::Token& created : command.create()) {
        const fsm::Token token = fsm::decode_token(created);
        Json& described = json["tokens"].emplace_back(Json::object());
        describe_token(token, described);
        if (token.deadline_ns != 0) {
            described["ttl"] =
                token.deadline_ns > 0 ? format_duration(token.deadline_ns) : "invalid";
        }
    }
}

// The puts and deletes of both branches. The parser has limited how deep they nest.
void describe_etcd_txn(const etcdserverpb::TxnRequest& txn, bool with_values, Json& json) {
    for (const auto* const branch : {&txn.success(), &txn.failure()}) {
        for (const etcdserverpb::RequestOp& operation : *branch) {
            if (operation.has_request_put()) {
                Json& put = json["puts"].emplace_back(Json::object());
                describe_text("name", operation.request_put().key(), put);
                describe_value(operation.request_put().value(), with_values, put);
                if (const std::int64_t lease = operation.request_put().lease(); lease != 0) {
                    put["lease_id"] = hexadecimal(static_cast<std::uint64_t>(lease));
                }
            } else if (operation.has_request_delete_range()) {
                const etcdserverpb::DeleteRangeRequest& range = operation.request_delete_range();
                Json& remove = json["deletes"].emplace_back(Json::object());
                describe_text("name", range.key(), remove);
                if (!range.range_end().empty()) {
                    describe_text("range_end", range.range_end(), remove);
                }
            } else if (operation.has_request_txn()) {
                describe_etcd_txn(operation.request_txn(), with_values, json);
            }
        }
    }
}

void describe_etcd_command(const v1::EtcdCommand& command, bool with_values, Json& json) {
    const auto describe_lease = [&json](const char* does, std::int64_t id) {
        json["does"] = does;
        json["lease_id"] = hexadecimal(static_cast<std::uint64_t>(id));
    };
    if (command.has_txn()) {
        json["does"] = "etcd_txn";
        json["comparisons"] = command.txn().compare_size();
        describe_etcd_txn(command.txn(), with_values, json);
    } else if (command.has_grant_lease()) {
        describe_lease("etcd_grant_lease", command.grant_lease().id());
        json["ttl_s"] = command.grant_lease().ttl_s();
    } else if (command.has_renew_lease()) {
        describe_lease("etcd_renew_lease", command.renew_lease());
    } else if (command.has_revoke_lease()) {
        describe_lease("etcd_revoke_lease", command.revoke_lease());
    } else if (command.has_compact()) {
        json["does"] = "etcd_compact";
        json["revision"] = command.compact();
    } else {
        json["does"] = "invalid command";
    }
}

void describe_command(std::string_view bytes, bool with_values, Json& json) {
    v1::Command command;
    json["bytes"] = bytes.size();
    if (!command.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
        command.command_case() == v1::Command::COMMAND_NOT_SET) {
        json["does"] = "invalid command";
        return;
    }
    if (command.sender() != 0) {
        json["sender"] = hexadecimal(command.sender());
    }
    if (command.has_tokens()) {
        describe_token_command(command.tokens(), json);
        return;
    }
    if (command.has_transaction()) {
        json["does"] = "transaction";
        json["operations"] = command.transaction().transaction().operations_size();
        for (const auto& operation : command.transaction().transaction().operations()) {
            if (operation.has_put()) {
                json["puts"].push_back(describe_put(operation.put(), with_values));
            }
        }
        return;
    }
    if (command.has_etcd()) {
        describe_etcd_command(command.etcd(), with_values, json);
        return;
    }
    if (command.has_clock()) {
        json["does"] = "clock";
        if (command.clock().has_utc_offset_ns()) {
            json["utc_offset_ns"] = command.clock().utc_offset_ns();
        }
        return;
    }
    if (command.has_version()) {
        json["does"] = "cluster_version";
        json["version"] = command.version().version();
        if (command.version().has_limits()) {
            json["limits"] = describe_limits(fsm::decode_limits(command.version().limits()));
        }
        return;
    }
    const v1::ValueCommand& value = command.value();
    describe_text("name", value.name(), json);
    describe_input(value.input(), with_values, json);
    if (value.create_only()) {
        json["create_only"] = true;
    }
    if (!value.idempotency_key().empty()) {
        describe_text("idempotency_key", value.idempotency_key(), json);
    }
}

Json describe_configuration(const raft::Configuration& configuration) {
    Json members = Json::array();
    for (const raft::Member& member : configuration.details) {
        members.push_back({{"id", member.id},
                           {"raft", printable(member.address)},
                           {"disk_id", member.disk_id},
                           {"stays_learner", member.stays_learner}});
    }
    return {{"voters", configuration.voters},
            {"outgoing_voters", configuration.outgoing_voters},
            {"learners", configuration.learners},
            {"members", std::move(members)},
            {"removed", configuration.removed}};
}

void describe_entry(const raft::WalRecord& record, bool with_values, Json& json) {
    json["index"] = record.header.index;
    json["term"] = record.header.term;
    json["stamp_ns"] = record.header.stamp_ns;
    if (record.header.kind == raft::EntryKind::no_op) {
        json["kind"] = "no_op";
    } else if (record.header.kind == raft::EntryKind::command) {
        json["kind"] = "command";
        describe_command(record.payload, with_values, json);
    } else {
        json["kind"] = "configuration";
        json["bytes"] = record.payload.size();
        raft::Configuration configuration;
        if (raft::decode_configuration(record.payload, configuration)) {
            json["configuration"] = describe_configuration(configuration);
        }
    }
}

class Dump {
 public:
    Dump(raft::FileSystem& files, const DumpOptions& options,
         const std::function<void(const std::string&)>& print)
        : files_(files), options_(options), print_(print) {}

    DumpOutcome run() {
        if (options_.snapshot) {
            show_snapshot();
        } else {
            show_log();
        }
        return damaged_ ? DumpOutcome::damaged : DumpOutcome::whole;
    }

 private:
    void show(const Json& json) {
        print_((options_.json ? json_text(json) : plain_text(json)) + "\n");
    }
    void show_damage(const std::string& file, std::optional<std::uint64_t> offset,
                     const std::string& what);
    // Returns false, and shows a note instead, when the limit is reached.
    bool show_counted(const Json& json);

    void show_log();
    bool show_segment(const std::string& path, const raft::WalReader& reader);
    void show_end(const std::string& path, const raft::WalReader& reader);
    bool is_wanted(const raft::WalRecordHeader& record) const;
    void show_snapshot();
    // False when the limit is reached.
    bool show_tokens(const fsm::TokenTable& tokens);
    void show_values(const fsm::StateMachine& state);

    raft::FileSystem& files_;
    const DumpOptions& options_;
    const std::function<void(const std::string&)>& print_;
    std::uint64_t shown_ = 0;
    bool damaged_ = false;
};

void Dump::show_damage(const std::string& file, std::optional<std::uint64_t> offset,
                       const std::string& what) {
    damaged_ = true;
    Json json{{"record", "damaged"}, {"file", file}};
    if (offset) {
        json["offset"] = *offset;
    }
    json["what"] = what;
    show(json);
}

bool Dump::show_counted(const Json& json) {
    const bool is_within_limit = shown_++ < options_.limit;
    show(is_within_limit ? json : Json{{"record", "limit reached, there is more"}});
    return is_within_limit;
}

bool Dump::is_wanted(const raft::WalRecordHeader& record) const {
    const bool everything =
        options_.from == 0 && options_.to == std::numeric_limits<raft::Index>::max();
    return everything || (record.type == raft::WalRecordType::entry &&
                          record.index >= options_.from && record.index <= options_.to);
}

void Dump::show_log() {
    std::optional<raft::Identity> identity;
    const std::string error = raft::read_identity(files_, options_.data_dir, identity);
    std::optional<raft::WalOwner> owner;
    if (identity) {
        owner = raft::WalOwner{identity->cluster_id, identity->node_id};
    } else {
        show_damage(options_.data_dir + "/identity", std::nullopt, error);
    }
    const std::string directory = raft::wal_directory_of(options_.data_dir);
    if (const raft::IoResult<bool> exists = files_.exists(directory); exists && !*exists) {
        show({{"record", "no log"}});
        return;
    }
    raft::WalReader reader(files_, directory, owner);
    const auto show_fault = [&] {
        const raft::WalFault& fault = reader.fault();
        show_damage(fault.name.empty() ? directory : directory + "/" + fault.name, fault.offset,
                    fault.what);
    };
    if (!reader.open()) {
        show_fault();
        return;
    }
    for (raft::WalReader::Step step = reader.next(); step != raft::WalReader::Step::end;
         step = reader.next()) {
        const std::string path = directory + "/" + reader.name();
        if (reader.has_segment() && !show_segment(path, reader)) {
            return;
        }
        if (step == raft::WalReader::Step::fault) {
            show_fault();
        } else if (reader.is_newest()) {
            show_end(path, reader);
        }
    }
}

// False when the limit is reached.
bool Dump::show_segment(const std::string& path, const raft::WalReader& reader) {
    const raft::WalSegmentHeader& header = reader.header();
    show({{"record", "segment"},
          {"file", path},
          {"epoch", header.epoch},
          {"first_append", header.append_sequence_base},
          {"bytes", header.segment_bytes}});
    for (const raft::WalRecord& record : reader.scan().records) {
        if (is_wanted(record.header) && !show_counted(describe_record(record, options_.values))) {
            return false;
        }
    }
    return true;
}

void Dump::show_end(const std::string& path, const raft::WalReader& reader) {
    Json json{{"record", "end of the log"}, {"file", path}, {"offset", reader.scan().end_offset}};
    const raft::WalTail tail =
        raft::examine_wal_tail(reader.bytes(), reader.header(), reader.scan());
    if (tail == raft::WalTail::torn) {
        json["behind_it"] = "an incomplete record, which the next start removes";
    } else if (tail == raft::WalTail::other_bytes) {
        json["behind_it"] = "old data from an earlier use of the file, or an incomplete record";
    }
    show(json);
}

void Dump::show_snapshot() {
    const std::string directory = raft::snapshot_directory_of(options_.data_dir);
    const raft::IoResult<bool> exists = files_.exists(directory);
    std::vector<std::string> names;
    if (!exists || *exists) {
        raft::IoResult<std::vector<std::string>> listed = files_.list(directory);
        if (!listed) {
            show_damage(directory, std::nullopt, listed.error().message());
            return;
        }
        names = std::move(*listed);
    }
    std::erase_if(names, [](const std::string& name) { return !raft::parse_snapshot_name(name); });
    if (names.empty()) {
        show({{"record", "no snapshot"}});
        return;
    }
    const std::string path = directory + "/" + names.back();
    raft::SnapshotFailure failure;
    const std::unique_ptr<raft::SnapshotReader> reader =
        raft::SnapshotReader::open(files_, path, failure);
    if (!reader) {
        show_damage(path, failure.offset, failure.detail);
        return;
    }
    const raft::SnapshotMeta& meta = reader->meta();
    Json json{{"record", "snapshot"},
              {"file", path},
              {"index", meta.last_included_index},
              {"term", meta.last_included_term},
              {"stamp_ns", meta.last_included_stamp_ns},
              {"group", meta.group},
              {"configuration", describe_configuration(meta.configuration)},
              {"bytes", reader->content_bytes()}};
    fsm::LoadFailure load_failure;
    const std::optional<fsm::StateMachine> state = load_state_machine(*reader, load_failure);
    if (state) {
        describe_usage(*state, json);
    }
    show(json);
    if (!state) {
        show_damage(path, reader->damage_offset(), load_failure.text);
        return;
    }
    if (show_tokens(*state->tokens())) {
        show_values(*state);
    }
}

bool Dump::show_tokens(const fsm::TokenTable& tokens) {
    for (const fsm::Token* each : tokens.tokens()) {
        const fsm::Token& token = *each;
        Json json{{"record", "access token"}};
        describe_token(token, json);
        json["index"] = token.index;
        if (token.deadline_ns != 0) {
            json["deadline_ns"] = token.deadline_ns;
        }
        if (!show_counted(json)) {
            return false;
        }
    }
    for (const auto* const revoked : {&tokens.revoked_from_files(), &tokens.revoked_others()}) {
        for (const fsm::TokenId id : revoked->ids()) {
            if (!show_counted({{"record", "revoked token"}, {"id", hexadecimal(id)}})) {
                return false;
            }
        }
    }
    return true;
}

void Dump::show_values(const fsm::StateMachine& state) {
    for (const fsm::Stored& stored : state.values()) {
        Json json{{"record", "value"}};
        describe_text("name", stored.name(), json);
        json["index"] = stored.index();
        describe_value(*stored.bytes(), options_.values, json);
        if (stored.deadline_ns() != 0) {
            json["deadline_ns"] = stored.deadline_ns();
        }
        if (stored.lease()) {
            describe_text("lease", *stored.lease(), json);
        }
        if (!state.is_overdue(stored) && !show_counted(json)) {
            return;
        }
    }
}

}  // namespace

Json describe_record(const raft::WalRecord& record, bool with_values) {
    const raft::WalRecordHeader& header = record.header;
    Json json;
    switch (header.type) {
        case raft::WalRecordType::entry:
            json["record"] = "entry";
            describe_entry(record, with_values, json);
            break;
        case raft::WalRecordType::hard_state:
            json = {{"record", "hard_state"}, {"term", header.term}, {"voted_for", header.index}};
            break;
        case raft::WalRecordType::log_start:
            json = {{"record", "log_start"}, {"index", header.index}};
            break;
        case raft::WalRecordType::end_of_segment:
            return {{"record", "end_of_segment"}, {"offset", record.offset}};
    }
    json["group"] = header.group;
    json["offset"] = record.offset;
    return json;
}

void describe_value(std::string_view bytes, bool with_values, Json& json) {
    json["value_bytes"] = bytes.size();
    if (!with_values) {
        return;
    }
    std::string_view shown = bytes.substr(0, value_bytes_shown_max);
    if (shown.size() < bytes.size() && fsm::is_valid_utf8(bytes)) {
        shown = shown.substr(0, fsm::valid_utf8_prefix(shown));  // not through a character
    }
    describe_text("value", shown, json);
    if (shown.size() < bytes.size()) {
        json["value_cut"] = true;
    }
}

std::string plain_text(const Json& json) {
    std::string out;
    for (const auto& [key, value] : json.items()) {
        out += out.empty() ? "" : ", ";
        if (key == "record" || key == "kind" || key == "does") {
            out += printable(value.get_ref<const std::string&>());  // needs no label
        } else if (value.is_string()) {
            out += key + " ";
            append_printable_json(value.get_ref<const std::string&>(), out);
        } else {
            out += key + " " + json_text(value);
        }
    }
    return out;
}

std::string json_text(const Json& json) {
    return json.dump(-1, ' ', true, Json::error_handler_t::replace);
}

DumpOutcome dump_data_directory(raft::FileSystem& files, const DumpOptions& options,
                                const std::function<void(const std::string&)>& print,
                                std::string& refusal) {
    refusal = refuse_directory(files, options.data_dir);
    return refusal.empty() ? Dump(files, options, print).run() : DumpOutcome::refused;
}

}  // namespace cairn::server
