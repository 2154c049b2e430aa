// The service KV. A range, a put or a delete is a transaction with one operation.
#include <algorithm>
#include <memory>
#include <utility>

#include "fsm/etcd/range_scan.h"
#include "fsm/etcd/txn.h"
#include "server/etcd/method_support.h"

namespace cairn::server::etcd {
namespace {

using etcdserverpb::TxnRequest;

Consistency consistency_of(const Call& call, const TxnRequest& request) {
    bool has_range = false;
    bool is_serializable = true;
    fsm::for_each_request_op(request, [&](const etcdserverpb::RequestOp& operation) {
        has_range = true;
        is_serializable = is_serializable && operation.request_range().serializable();
    });
    const bool lacks_leader = call.needs_leader && call.service.view().leader == 0;
    return has_range && is_serializable && !lacks_leader ? Consistency::local
                                                         : Consistency::linearizable;
}

// Runs `render`, on the worker if the answer of the last call is large.
template <class Render>
Awaitable<Reply> rendered(Call& call, Render render) {
    return call.service.worker().run(
        call.context.receipt.answer_bytes > Worker::small_result_bytes_max, std::move(render));
}

// One key after the other: a message with all of them would take the memory a second time.
Reply range_reply(const Call& call, const etcdserverpb::RangeRequest& request,
                  fsm::TxnReading reading) {
    constexpr std::size_t numbers_bytes_max = 64;  // of a key, or of the rest
    fsm::RangeResult& result = reading.ranges.front();
    etcdserverpb::RangeResponse response;
    response.set_more(fsm::arrange(request, result.items));
    response.set_count(static_cast<std::int64_t>(result.count));
    set_header(call.service.view(), reading.revision, *response.mutable_header());
    Reply reply;
    reply.message.reserve(result.bytes + numbers_bytes_max * (result.items.size() + 1));
    response.AppendToString(&reply.message);
    mvccpb::KeyValue message;
    for (const fsm::RangeItem& item : result.items) {
        fsm::encode_key_value(item.name, item.value, message);
        append_field_head(etcdserverpb::RangeResponse::kKvsFieldNumber, message.ByteSizeLong(),
                          reply.message);
        message.AppendToString(&reply.message);
    }
    return reply;
}

void encode_ranges(const TxnRequest& request, etcdserverpb::TxnResponse& response,
                   std::vector<fsm::RangeResult>::iterator& result, fsm::Index revision) {
    const auto& branch = response.succeeded() ? request.success() : request.failure();
    for (int number = 0; number < branch.size(); ++number) {
        etcdserverpb::ResponseOp& place = *response.mutable_responses(number);
        if (branch[number].has_request_txn()) {
            encode_ranges(branch[number].request_txn(), *place.mutable_response_txn(), result,
                          revision);
        } else {
            etcdserverpb::RangeResponse& range = *place.mutable_response_range();
            fsm::encode_range(branch[number].request_range(), std::move(*result++), range);
            range.mutable_header()->set_revision(static_cast<std::int64_t>(revision));
        }
    }
}

Awaitable<Reply> read_txn(Call& call, std::shared_ptr<const TxnRequest> request,
                          std::size_t bytes) {
    Result<fsm::TxnReading> reading = co_await ask(
        call.service, call.context, ReadEtcd{request, consistency_of(call, *request), bytes});
    if (!reading) {
        co_return failure(call, reading.error());
    }
    const auto render = [&] {
        etcdserverpb::TxnResponse response;
        fsm::lay_out(*request, reading->successes, response);
        auto result = reading->ranges.begin();
        encode_ranges(*request, response, result, reading->revision);
        return success(call, reading->revision, response);
    };
    co_return co_await rendered(call, render);
}

// `select` finds the response in the output.
template <class Select>
Awaitable<Reply> write(Call& call, WriteEtcd write, Select select) {
    Result<EtcdWritten> written = co_await ask(call.service, call.context, std::move(write));
    co_return written ? success(call, written->revision, select(*written->output.mutable_txn()))
                      : failure(call, written.error());
}

// An empty one if the leader's output lacks it.
etcdserverpb::ResponseOp& only_response(etcdserverpb::TxnResponse& response) {
    return response.responses_size() == 0 ? *response.add_responses()
                                          : *response.mutable_responses(0);
}

}  // namespace

Awaitable<Reply> range(Call& call, std::string_view bytes) {
    const auto request = std::make_shared<TxnRequest>();
    etcdserverpb::RangeRequest& asked = *request->add_success()->mutable_request_range();
    Status status = co_await parse(call, bytes, asked);
    if (status.code != GrpcCode::ok) {
        co_return Reply{std::move(status)};
    }
    Result<fsm::TxnReading> reading =
        co_await ask(call.service, call.context, ReadEtcd{request, consistency_of(call, *request)});
    if (!reading) {
        co_return failure(call, reading.error());
    }
    const auto render = [&] { return range_reply(call, asked, std::move(*reading)); };
    co_return co_await rendered(call, render);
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
    WriteEtcd command{.bytes = bytes.size()};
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
