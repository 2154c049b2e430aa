#include "server/tools/dump.h"

#include <array>
#include <optional>
#include <utility>

#include <boost/algorithm/string/case_conv.hpp>
#include <nlohmann/json.hpp>

#include "cairn/server/v1/command.pb.h"
#include "fsm/access/tokens.h"
#include "fsm/command.h"
#include "fsm/state_machine.h"
#include "fsm/stores/freeze.h"
#include "fsm/text.h"
#include "fsm/transaction.h"
#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/tools/directory_lock.h"
#include "server/tools/tool_output.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;
using Input = ::atomix::multiraft::atomic::value::v1::AtomicValueInput;

constexpr std::size_t value_bytes_shown_max = 64;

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
    if (!put.moved_from().empty()) {
        describe_text("moved_from", put.moved_from(), json);
    }
    return json;
}

void describe_token_command(const v1::TokenCommand& command, Json& json) {
    json["does"] = command.create_size() > 0 ? "create_tokens"
                   : command.has_update()    ? "update_token"
                                             : "revoke_token";
    if (command.has_update()) {
        json["id"] = hexadecimal(command.update().id());
    }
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

// The description leaves out hashes and salts.
void describe_user_command(const v1::UserCommand& command, Json& json) {
    json["does"] = "change_users";
    json["action"] = boost::to_lower_copy(v1::UserCommand::Action_Name(command.action()));
    for (const auto& [key, text] : {std::pair("user", &command.user()),
                                    {"role", &command.role()},
                                    {"key", &command.permission().key()},
                                    {"range_end", &command.permission().range_end()}}) {
        if (!text->empty()) {
            describe_text(key, *text, json);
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

void describe_store_command(const v1::StoreCommand& command, Json& json) {
    const auto describe = [&json](const char* does, const char* key, std::uint64_t id) {
        json["does"] = does;
        json[key] = id;
    };
    if (command.has_saved_backups()) {
        describe("confirm_backups", "stores",
                 static_cast<std::uint64_t>(command.saved_backups().backups_size()));
    } else if (command.has_client_addresses()) {
        describe("record_addresses", "members",
                 static_cast<std::uint64_t>(command.client_addresses().members_size()));
    } else if (command.has_own_name()) {
        json["does"] = "name_store";
        describe_text("name", command.own_name(), json);
    } else if (command.has_create()) {
        const v1::Store& store = command.create();
        describe("create_store", "founder", store.founder());
        describe_text("name", store.name(), json);
        json["max_bytes"] = store.max_bytes();
        if (store.replaces() != 0) {
            json["replaces"] = store.replaces();
        }
    } else if (command.has_update()) {
        describe("update_store", "id", command.update().id());
        json["max_bytes"] = command.update().max_bytes();
    } else if (command.has_remove()) {
        describe("delete_store", "id", command.remove());
    } else if (command.has_publish()) {
        describe("publish_store", "id", command.publish());
    } else if (command.has_abandon()) {
        describe("abandon_store", "id", command.abandon());
    } else if (command.has_leaving_member()) {
        describe("leave_stores", "member", command.leaving_member());
    } else if (command.has_finish_deletion()) {
        describe("delete_store", "id", command.finish_deletion());
    } else if (command.has_reserve()) {
        describe("reserve", "id", command.reserve().store());
        describe_text("certificate", command.reserve().certificate(), json);
    } else if (command.has_release()) {
        describe("release", "reservation", command.release());
    } else {
        json["does"] = "invalid command";
    }
}

void describe_freeze_command(const v1::FreezeCommand& command, Json& json) {
    if (command.has_set_suspension()) {
        json["does"] = command.set_suspension().is_suspended() ? "suspend" : "resume";
        return;
    }
    json["does"] = command.has_freeze() ? "freeze" : command.has_thaw() ? "thaw" : "fence";
    if (command.has_fence()) {
        json["reservation"] = command.fence();
    } else if (command.freeze() != fsm::Freeze::deletion) {
        json["successor"] = command.has_freeze() ? command.freeze() : command.thaw();
    }
}

void describe_value_command(const v1::ValueCommand& value, bool with_values, Json& json) {
    describe_text("name", value.name(), json);
    describe_input(value.input(), with_values, json);
    if (value.create_only()) {
        json["create_only"] = true;
    }
    if (!value.idempotency_key().empty()) {
        describe_text("idempotency_key", value.idempotency_key(), json);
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
    if (!command.administrator().empty()) {
        describe_text("administrator", command.administrator(), json);
    }
    if (with_values && !command.comment().empty()) {  // it can be as private as a value
        describe_text("comment", command.comment(), json);
    }
    if (command.is_cluster_full()) {
        json["cluster_full"] = true;
    }
    if (command.has_store()) {
        describe_store_command(command.store(), json);
    } else if (command.has_evict()) {
        json["does"] = "evict";
    } else if (command.has_freeze()) {
        describe_freeze_command(command.freeze(), json);
    } else if (command.has_forget()) {
        json["does"] = "forget";
        json["up_to_index"] = command.forget();
    } else if (command.has_users()) {
        describe_user_command(command.users(), json);
    } else if (command.has_tokens()) {
        describe_token_command(command.tokens(), json);
    } else if (command.has_transaction()) {
        json["does"] = "transaction";
        json["operations"] = command.transaction().transaction().operations_size();
        for (const auto& operation : command.transaction().transaction().operations()) {
            if (operation.has_put()) {
                json["puts"].push_back(describe_put(operation.put(), with_values));
            } else if (operation.has_add()) {
                Json& add = json["adds"].emplace_back(Json::object());
                describe_text("name", fsm::any_name(operation.add()), add);
                describe_value(std::to_string(operation.add().by()), with_values, add);
            } else if (operation.has_move()) {
                Json& move = json["moves"].emplace_back(Json::object());
                describe_text("from", fsm::any_from(operation.move()), move);
                describe_text("to", fsm::any_to(operation.move()), move);
            }
        }
    } else if (command.has_etcd()) {
        describe_etcd_command(command.etcd(), with_values, json);
    } else if (command.has_clock()) {
        json["does"] = "clock";
        if (command.clock().has_utc_offset_ns()) {
            json["utc_offset_ns"] = command.clock().utc_offset_ns();
        }
    } else if (command.has_version()) {
        json["does"] = "cluster_version";
        json["version"] = command.version().version();
        if (command.version().has_limits()) {
            json["limits"] = describe_limits(fsm::decode_limits(command.version().limits()));
        }
    } else {
        describe_value_command(command.value(), with_values, json);
    }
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

}  // namespace

void describe_text(const std::string& key, std::string_view text, Json& json) {
    if (fsm::is_valid_utf8(text)) {
        json[key] = text;
    } else {
        std::string base64;
        append_base64(text, base64);
        json[key + "_base64"] = base64;
    }
}

void describe_token(const fsm::Token& token, Json& json) {
    constexpr std::array kinds{"token", "login", "session", "user", "password", "identity"};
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
    if (!token.issuer.empty()) {
        describe_text("issuer", token.issuer, json);
    }
    for (const auto& [name, value] : token.claims) {
        Json& claim = json["claims"].emplace_back(Json::object());
        describe_text("name", name, claim);
        describe_text("value", value, claim);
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
        shown = shown.substr(0, fsm::valid_utf8_prefix(shown));  // keeps characters whole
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

Expected<int> run_dump(const DumpOptions& options) {
    const Expected<Descriptor> lock = lock_for_reading(options.data_dir);
    RAFT_RETURN_IF_FAILED(lock);
    const auto is_intact = dump_data_directory(raft::posix_file_system(), options, print_output);
    RAFT_RETURN_IF_FAILED(is_intact);
    return finish_output(*is_intact ? 0 : 1);
}

}  // namespace cairn::server
