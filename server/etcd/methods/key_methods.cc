// The service KV without its ranges. A put or a delete is a transaction with one operation.
#include <algorithm>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "fsm/etcd/range_scan.h"
#include "fsm/etcd/txn.h"
#include "fsm/serialize.h"
#include "fsm/wire_format.h"
#include "fsm/wire_writer.h"
#include "server/etcd/methods/key_value.h"
#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

using etcdserverpb::TxnRequest;

// The ranges that a transaction has read. The functions append their responses as key_value.h does,
// in the shape of `layout`, and advance `number` past them.
struct ReadResponses {
    std::size_t append(const etcdserverpb::TxnResponse& layout, std::size_t& number,
                       std::string* out) const {
        std::size_t bytes = 0;
        for (const etcdserverpb::ResponseOp& part : layout.responses()) {
            std::size_t same_number = number;
            const std::size_t content_bytes = append_part(part, number, nullptr);
            const int field = part.has_response_txn()
                                  ? int{etcdserverpb::ResponseOp::kResponseTxnFieldNumber}
                                  : int{etcdserverpb::ResponseOp::kResponseRangeFieldNumber};
            bytes +=
                fsm::append_field_head(etcdserverpb::TxnResponse::kResponsesFieldNumber,
                                       fsm::append_field_head(field, content_bytes, nullptr), out);
            if (out != nullptr) {
                fsm::append_field_head(field, content_bytes, out);
                append_part(part, same_number, out);
            }
        }
        return bytes;
    }

    std::size_t append_part(const etcdserverpb::ResponseOp& part, std::size_t& number,
                            std::string* out) const {
        etcdserverpb::TxnResponse nested;
        nested.mutable_header();  // empty, as in etcd
        nested.set_succeeded(part.response_txn().succeeded());
        const std::string head = part.has_response_txn() ? nested.SerializeAsString()
                                                         : heads[number].SerializeAsString();
        if (out != nullptr) {
            *out += head;
        }
        if (part.has_response_txn()) {
            return head.size() + append(part.response_txn(), number, out);
        }
        std::size_t bytes = head.size();
        for (const fsm::RangeItem& item : ranges[number++].items) {
            bytes += append_key_value(etcdserverpb::RangeResponse::kKvsFieldNumber, item.name,
                                      item.value, out);
        }
        return bytes;
    }

    std::vector<fsm::RangeResult> ranges;
    std::vector<etcdserverpb::RangeResponse> heads;
};

// Sorts and limits each range of the branch that ran.
void arrange_ranges(const TxnRequest& request, const etcdserverpb::TxnResponse& layout,
                    fsm::Index revision, ReadResponses& responses) {
    const auto& branch = layout.succeeded() ? request.success() : request.failure();
    for (int i = 0; i < branch.size(); ++i) {
        if (branch[i].has_request_txn()) {
            arrange_ranges(branch[i].request_txn(), layout.responses(i).response_txn(), revision,
                           responses);
            continue;
        }
        fsm::RangeResult& result = responses.ranges[responses.heads.size()];
        etcdserverpb::RangeResponse& head = responses.heads.emplace_back();
        head.set_more(fsm::arrange(branch[i].request_range(), result.items));
        head.set_count(static_cast<std::int64_t>(result.count));
        head.mutable_header()->set_revision(static_cast<std::int64_t>(revision));
    }
}

// Returns the size of the response, and sets `reply` if that is at most `bytes_max`. For any
// thread.
std::size_t render_reading(const Call& call, const TxnRequest& request, fsm::TxnReading reading,
                           std::size_t bytes_max, Reply& reply) {
    etcdserverpb::TxnResponse layout;
    fsm::lay_out(request, reading.successes, layout);
    ReadResponses responses{std::move(reading.ranges), {}};
    arrange_ranges(request, layout, reading.revision, responses);
    std::size_t measured = 0;
    const std::size_t bytes = responses.append(layout, measured, nullptr);
    if (bytes <= bytes_max) {
        etcdserverpb::TxnResponse head;
        head.set_succeeded(layout.succeeded());
        reply = success(call, reading.revision, head);
        reply.message.reserve(reply.message.size() + bytes);
        std::size_t written = 0;
        responses.append(layout, written, &reply.message);
    }
    return bytes;
}

// Unlike that of Range, its response is in memory as a whole, and may fill the pool. A transaction
// can read far more than it returns, for example to sort keys by their values. So it first gets
// only a part of the pool, and reads a second time if its response needs more.
Awaitable<Reply> read_txn(Call& call, std::shared_ptr<const TxnRequest> request,
                          std::size_t bytes) {
    const std::size_t pool_bytes = call.service.pool().limits().bytes_max;
    AnswerRoom& room = call.context.room;
    for (const bool is_second : {false, true}) {
        room.formatted_bytes_max = is_second ? pool_bytes : pool_bytes / 8;
        Result<fsm::TxnReading> reading =
            co_await ask(call, ReadEtcd{.txn = request,
                                        .consistency = consistency_of(call, *request),
                                        .bytes = bytes,
                                        .is_later_page = is_second,
                                        .ops_max = call.service.options().max_txn_ops});
        if (!reading) {
            co_return failure(call, reading.error());
        }
        Reply reply;
        const std::size_t response_bytes = co_await call.service.worker().run(
            call.context.receipt.answer_bytes > Worker::small_result_bytes_max, [&] {
                return render_reading(call, *request, std::move(*reading), room.formatted_bytes_max,
                                      reply);
            });
        if (response_bytes <= room.formatted_bytes_max) {
            if (is_second) {  // the charge is an estimate, and a response beyond it can be refused
                room.charge->set(std::max(room.charge->bytes(), reply.message.capacity()));
            }
            co_return reply;
        }
        if (response_bytes > pool_bytes) {
            break;
        }
        room.charge->set(0);  // calls that waited with their charges could wait for each other
        room.factor = call.is_json ? room.factor : 1;
    }
    co_return Reply{status_for({.refusal = fsm::Refusal::result_too_large})};
}

// Returns the response to a Request, which is the transaction's or that of its only operation.
template <class Request>
Reply reply_to_write(const Call& call, const Result<EtcdWritten>& written) {
    if (!written) {
        return failure(call, written.error());
    }
    std::string_view fields = written->txn;
    if constexpr (!std::is_same_v<Request, TxnRequest>) {
        const fsm::Field only =
            fsm::find_field(fields, etcdserverpb::TxnResponse::kResponsesFieldNumber);
        fields = fsm::first_field(only.bytes).bytes;
        fsm::take_field(fields);  // the state machine's header, which has only the revision
    }
    etcdserverpb::ResponseHeader header;
    set_header(call.service.view(call.context), written->revision, header);
    constexpr int header_number = 1;  // in every response
    const std::size_t header_bytes = header.ByteSizeLong();
    Reply reply;
    reply.message.reserve(fsm::append_field_head(header_number, header_bytes, nullptr) +
                          fields.size());
    fsm::append_field_head(header_number, header_bytes, &reply.message);
    fsm::append_serialized(header, reply.message);
    reply.message += fields;
    return reply;
}

// For any thread.
template <class Request>
Status parse_write(std::string_view bytes, std::size_t bytes_max, Request& request) {
    Status status = parse(bytes, bytes_max, request);
    // Asking is much faster than discarding, but doesn't look into nested messages.
    if (std::is_same_v<Request, TxnRequest> ||
        !Request::GetReflection()->GetUnknownFields(request).empty()) {
        request.DiscardUnknownFields();
    }
    return status;
}

// Parses the bytes into `request`, which is a part of the command, and runs that.
template <class Request>
Awaitable<Reply> run_txn(Call& call, std::string_view bytes, std::shared_ptr<v1::Command> command,
                         Request& request) {
    const auto read = [&, bytes_max = request_bytes_max(call.service.options())] {
        return parse_write(bytes, bytes_max, request);
    };
    const bool is_large = bytes.size() > Worker::small_request_bytes_max;
    Status status = is_large ? Status() : read();
    if (is_large) {
        status = co_await call.service.worker().run(true, read);
    }
    if (status.code != GrpcCode::ok) {
        co_return Reply{std::move(status)};
    }
    if constexpr (std::is_same_v<Request, TxnRequest>) {
        if (fsm::only_reads(request)) {
            co_return co_await read_txn(call, {command, &request}, bytes.size());
        }
    }
    WriteEtcd write{std::move(command), bytes.size(), call.service.options().max_txn_ops};
    co_return reply_to_write<Request>(call, co_await ask(call, std::move(write)));
}

}  // namespace

Consistency consistency_of(const Call& call, const TxnRequest& request) {
    bool has_range = false;
    bool is_serializable = true;
    fsm::for_each_request_op(request, [&](const etcdserverpb::RequestOp& operation) {
        has_range = true;
        is_serializable = is_serializable && operation.request_range().serializable();
    });
    const bool lacks_leader = call.needs_leader && call.service.view(call.context).leader == 0;
    return has_range && is_serializable && !lacks_leader ? Consistency::local
                                                         : Consistency::linearizable;
}

Awaitable<Reply> put(Call& call, std::string_view bytes) {
    std::shared_ptr<v1::Command> command = make_command();
    TxnRequest& transaction = *command->mutable_etcd()->mutable_txn();
    return run_txn(call, bytes, std::move(command),
                   *transaction.add_success()->mutable_request_put());
}

Awaitable<Reply> delete_range(Call& call, std::string_view bytes) {
    std::shared_ptr<v1::Command> command = make_command();
    TxnRequest& transaction = *command->mutable_etcd()->mutable_txn();
    return run_txn(call, bytes, std::move(command),
                   *transaction.add_success()->mutable_request_delete_range());
}

Awaitable<Reply> txn(Call& call, std::string_view bytes) {
    // An arena would keep every case of a oneof that the request repeats: 40 times its size.
    auto command = std::make_shared<v1::Command>();
    TxnRequest& transaction = *command->mutable_etcd()->mutable_txn();
    return run_txn(call, bytes, std::move(command), transaction);
}

Awaitable<Reply> compact(Call& call, const etcdserverpb::CompactionRequest& request) {
    WriteEtcd write;
    write.command->mutable_etcd()->set_compact(request.revision());
    const Result<EtcdWritten> written = co_await ask(call, std::move(write));
    co_return written ? success(call, written->revision, etcdserverpb::CompactionResponse())
                      : failure(call, written.error());
}

}  // namespace cairn::server::etcd
