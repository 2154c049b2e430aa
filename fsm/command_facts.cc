#include "fsm/command_facts.h"

#include <algorithm>

#include "fsm/access/user_command.h"
#include "fsm/command_reader.h"
#include "fsm/text.h"

namespace cairn::fsm {

namespace {

void list_put(std::string_view name, std::size_t bytes, CommandFacts& facts) {
    if (facts.bytes >= CommandFacts::listed_bytes_min) {
        facts.puts.push_back({name, bytes});
    }
}

void read_value_facts(std::string_view body, CommandFacts& facts) {
    const int input = input_number_in(body);
    facts.needs_room =
        input != ValueInput::kDeleteFieldNumber && input != ValueInput::kGetFieldNumber;
    if (facts.needs_room) {
        list_put(name_in(body), body.size(), facts);
    }
    if (input != ValueInput::kSetFieldNumber) {
        facts.reads.push_back({{name_in(body)}});
        facts.replay_key =
            find_field(body, server::v1::ValueCommand::kIdempotencyKeyFieldNumber).bytes;
    }
}

void read_transaction_facts(const Envelope& envelope, CommandFacts& facts) {
    using Returns = operations::Footprint::Returns;
    const std::string_view body = envelope.body.bytes;
    constexpr int omits_field = server::v1::Transaction::kOmitsPrevValuesFieldNumber;
    const bool returns_previous = find_field(first_field(body).bytes, omits_field).varint == 0;
    std::size_t weight = 0;
    std::size_t stored_count = 0;
    std::size_t put_bytes = 0;  // the largest so far
    facts.work =
        work_of_operations(for_each_footprint(body, [&](const operations::Footprint& each) {
            weight += each.weight;
            stored_count += each.needs_room ? 1 : 0;
            if (each.returns == Returns::value) {
                facts.reads.push_back({.names = {each.name}, .put_bytes = put_bytes});
            } else if (each.returns == Returns::previous_value && returns_previous) {
                facts.reads.push_back({{each.name}});
            }
            if (each.value_bytes != 0) {
                put_bytes = std::max(put_bytes, each.value_bytes);
                list_put(each.name, each.value_bytes, facts);
            }
        }));
    facts.weight = std::max<std::size_t>(weight, 1);
    facts.needs_room = stored_count != 0;
    // Each value counts its comment.
    facts.overhead_bytes = stored_count * (value_overhead_bytes + envelope.comment_bytes);
    facts.replay_key =
        find_field(body, server::v1::TransactionCommand::kIdempotencyKeyFieldNumber).bytes;
}

void read_etcd_facts(const Field& command, CommandFacts& facts) {
    using namespace etcdserverpb;
    facts.is_etcd_txn = command.number == server::v1::EtcdCommand::kTxnFieldNumber;
    facts.needs_room = command.number == server::v1::EtcdCommand::kGrantLeaseFieldNumber;
    if (!facts.is_etcd_txn) {
        return;
    }
    std::size_t weight = 0;
    std::size_t put_bytes = 0;  // the largest so far
    const auto read_request = [&](const Field& request) {
        ++weight;
        if (request.number == RequestOp::kRequestPutFieldNumber) {
            facts.needs_room = true;
            put_bytes = std::max(put_bytes, request.bytes.size());
            list_put(name_in(request.bytes), request.bytes.size(), facts);
            if (find_field(request.bytes, PutRequest::kPrevKvFieldNumber).number != 0) {
                facts.reads.push_back({{name_in(request.bytes)}});
            }
        } else if (request.number == RequestOp::kRequestRangeFieldNumber) {
            facts.reads.push_back({.names = etcd_range_in(request.bytes), .put_bytes = put_bytes});
        } else {
            const NameRange names = etcd_range_in(request.bytes);
            const bool is_returned =
                find_field(request.bytes, DeleteRangeRequest::kPrevKvFieldNumber).number != 0;
            if (is_returned || !names.is_one()) {
                facts.reads.push_back({names, is_returned});
            }
        }
    };
    for_each_etcd_part(command.bytes, read_request, [](std::string_view /*compare*/) {});
    facts.weight = std::max<std::size_t>(weight, 1);
}

// These commands are rare, and have no values.
void read_administration_facts(std::string_view command, CommandFacts& facts) {
    server::v1::Command parsed;
    if (!parsed.ParseFromArray(command.data(), static_cast<int>(command.size()))) {
        return;
    }
    facts.changes_tokens = parsed.has_tokens() || parsed.has_users();
    if (parsed.has_tokens()) {
        const server::v1::TokenCommand& tokens = parsed.tokens();
        facts.grows_tokens = tokens.create_size() > 0 || tokens.update().grants_size() > 0;
        facts.needs_room =
            std::ranges::contains(tokens.create(), static_cast<std::uint32_t>(Token::Kind::token),
                                  &server::v1::Token::kind);
    } else if (parsed.has_users()) {
        facts.needs_room = facts.grows_tokens = grows_users(parsed.users());
    } else {
        facts.needs_room = parsed.store().has_create();
    }
}

}  // namespace

CommandFacts facts_of(std::string_view command) {
    using server::v1::Command;
    const Envelope envelope = envelope_of(command);
    CommandFacts facts{.bytes = command.size(), .sender = envelope.sender};
    switch (envelope.body.number) {
        case Command::kValueFieldNumber:
            read_value_facts(envelope.body.bytes, facts);
            break;
        case Command::kTransactionFieldNumber:
            read_transaction_facts(envelope, facts);
            break;
        case Command::kEtcdFieldNumber:
            read_etcd_facts(first_field(envelope.body.bytes), facts);
            break;
        case Command::kTokensFieldNumber:
        case Command::kUsersFieldNumber:
        case Command::kStoreFieldNumber:
            read_administration_facts(command, facts);
            break;
        case Command::kClockFieldNumber:
        case Command::kVersionFieldNumber:
        case Command::kForgetFieldNumber:
        case Command::kFreezeFieldNumber:
        case Command::kEvictFieldNumber:
            facts.needs_room = false;
            break;
        default:
            break;
    }
    // Enough to compare, delete and read the longest name, but not for much padding.
    constexpr std::size_t plain_bytes_max = 3 * any_name_bytes_max + 1024 + comment_bytes_max;
    facts.needs_room = facts.needs_room || command.size() > plain_bytes_max;
    return facts;
}

CommandFacts facts_of_reading(std::string_view command) {
    const std::size_t count = for_each_operation_in(envelope_of(command).body.bytes,
                                                    [](std::string_view /*operation*/) {});
    return {.bytes = command.size(), .work = work_of_operations(count)};
}

}  // namespace cairn::fsm
