// The service KV without its ranges. A put or a delete is a transaction with one operation.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "fsm/etcd/range_scan.h"
#include "fsm/etcd/txn.h"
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
            bytes += append_field_head(etcdserverpb::TxnResponse::kResponsesFieldNumber,
                                       append_field_head(field, content_bytes, nullptr), out);
            if (out != nullptr) {
                append_field_head(field, content_bytes, out);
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

// Unlike that of Range, its response is in memory as a whole.
Awaitable<Reply> read_txn(Call& call, std::shared_ptr<const TxnRequest> request,
                          std::size_t bytes) {
    const std::size_t bytes_max = call.service.pool().limits().bytes_max;
    call.context.room.formatted_bytes_max = bytes_max;
    Result<fsm::TxnReading> reading =
        co_await ask(call.service, call.context,
                     ReadEtcd{.txn = request,
                              .consistency = consistency_of(call, *request),
                              .bytes = bytes,
                              .ops_max = call.service.options().max_txn_ops});
    if (!reading) {
        co_return failure(call, reading.error());
    }
    const auto render = [&] {
        etcdserverpb::TxnResponse layout;
        fsm::lay_out(*request, reading->successes, layout);
        ReadResponses responses{std::move(reading->ranges), {}};
        arrange_ranges(*request, layout, reading->revision, responses);
        std::size_t measured = 0;
        const std::size_t response_bytes = responses.append(layout, measured, nullptr);
        if (response_bytes > bytes_max) {
            return Reply{status_for({.refusal = fsm::Refusal::result_too_large})};
        }
        etcdserverpb::TxnResponse head;
        head.set_succeeded(layout.succeeded());
        Reply reply = success(call, reading->revision, head);
        reply.message.reserve(reply.message.size() + response_bytes);
        std::size_t written = 0;
        responses.append(layout, written, &reply.message);
        return reply;
    };
    co_return co_await call.service.worker().run(
        call.context.receipt.answer_bytes > Worker::small_result_bytes_max, render);
}

// `select` finds the response in the output.
template <class Select>
Awaitable<Reply> write(Call& call, WriteEtcd write, Select select) {
    Result<EtcdWritten> written = co_await ask(call.service, call.context, std::move(write));
    if (!written) {
        co_return failure(call, written.error());
    }
    const auto render = [&] {
        v1::EtcdOutput output = std::move(written->output);  // freeing many keys takes long, too
        return success(call, written->revision, select(*output.mutable_txn()));
    };
    if (call.context.receipt.answer_bytes <= Worker::small_result_bytes_max) {
        co_return render();  // saves a coroutine for each put
    }
    co_return co_await call.service.worker().run(true, render);
}

// An empty one if the leader's output lacks it.
etcdserverpb::ResponseOp& only_response(etcdserverpb::TxnResponse& response) {
    return response.responses_size() == 0 ? *response.add_responses()
                                          : *response.mutable_responses(0);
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
    WriteEtcd command{.bytes = bytes.size()};
    etcdserverpb::PutRequest& request =
        *command.command.mutable_etcd()->mutable_txn()->add_success()->mutable_request_put();
    Status status = co_await parse(call, bytes, request);
    if (status.code != GrpcCode::ok) {
        co_return Reply{std::move(status)};
    }
    if (!request.GetReflection()->GetUnknownFields(request).empty()) {  // the faster question
        request.DiscardUnknownFields();
    }
    co_return co_await write(call, std::move(command), [](auto& response) -> auto& {
        return *only_response(response).mutable_response_put();
    });
}

Awaitable<Reply> delete_range(Call& call, std::string_view bytes) {
    WriteEtcd command{.bytes = bytes.size()};
    TxnRequest& transaction = *command.command.mutable_etcd()->mutable_txn();
    Status status =
        co_await parse(call, bytes, *transaction.add_success()->mutable_request_delete_range());
    if (status.code != GrpcCode::ok) {
        co_return Reply{std::move(status)};
    }
    transaction.DiscardUnknownFields();
    co_return co_await write(call, std::move(command), [](auto& response) -> auto& {
        return *only_response(response).mutable_response_delete_range();
    });
}

Awaitable<Reply> txn(Call& call, std::string_view bytes) {
    WriteEtcd command{.bytes = bytes.size(), .ops_max = call.service.options().max_txn_ops};
    TxnRequest& request = *command.command.mutable_etcd()->mutable_txn();
    const auto read = [&, bytes_max = request_bytes_max(call.service.options())] {
        Status parsed = parse(bytes, bytes_max, request);
        request.DiscardUnknownFields();
        return parsed;
    };
    Status status =
        co_await call.service.worker().run(bytes.size() > Worker::small_request_bytes_max, read);
    if (status.code != GrpcCode::ok) {
        co_return Reply{std::move(status)};
    }
    if (fsm::only_reads(request)) {
        co_return co_await read_txn(call, std::make_shared<TxnRequest>(std::move(request)),
                                    bytes.size());
    }
    co_return co_await write(call, std::move(command),
                             [](auto& response) -> auto& { return response; });
}

Awaitable<Reply> compact(Call& call, std::string_view bytes) {
    etcdserverpb::CompactionRequest request;
    Status status = co_await parse(call, bytes, request);
    if (status.code != GrpcCode::ok) {
        co_return Reply{std::move(status)};
    }
    WriteEtcd command;
    command.command.mutable_etcd()->set_compact(request.revision());
    co_return co_await write(call, std::move(command),
                             [](auto& /*response*/) { return etcdserverpb::CompactionResponse(); });
}

}  // namespace cairn::server::etcd
