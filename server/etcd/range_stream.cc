// RangeStream: the response of a range in chunks, all at one revision. Each chunk is read when the
// client has taken the one before, so the stream holds at most one.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "fsm/etcd/range_scan.h"
#include "fsm/etcd/txn.h"
#include "server/etcd/method_support.h"

namespace cairn::server::etcd {
namespace {

class RangeStream final : public Stream,
                          public BlockedReader,
                          public std::enable_shared_from_this<RangeStream> {
 public:
    RangeStream(const Call& call, std::shared_ptr<Service> service)
        : service_(std::move(service)),
          context_(stream_context(call)),
          needs_leader_(call.needs_leader) {
        ++open_count;
    }
    ~RangeStream() override { --open_count; }
    RangeStream(const RangeStream&) = delete;
    RangeStream& operator=(const RangeStream&) = delete;

    bool wants_request() const override { return !has_request_; }
    void take_request(std::string_view bytes) override;
    void end_requests() override {
        if (!has_request_) {
            finish({GrpcCode::invalid_argument, "The request is incomplete."});
        }
    }
    bool next(std::string& out) override;
    std::optional<Status> end() const override { return end_; }
    void close() override {
        on_ready = nullptr;
        finish({});
    }

    // The transport may stop taking responses while a chunk is being read.
    User user() const override { return context_.user(); }
    std::size_t message_bytes() const override { return chunk_bytes_; }
    std::size_t own_message_bytes() const override { return chunk_bytes_; }
    void give_up() override { finish({GrpcCode::unavailable, std::string(too_much_buffered)}); }

 private:
    static inline thread_local std::size_t open_count = 0;  // of this gateway
    static constexpr std::size_t item_overhead_bytes = sizeof(fsm::RangeItem);
    static constexpr std::int64_t first_chunk_keys_max = 1000;

    static Task read_chunk(std::shared_ptr<RangeStream> self);
    // A single key can exceed it.
    std::size_t chunk_bytes_max() const;
    void keep_chunk(fsm::TxnReading reading);
    void drop_chunk();
    void finish(Status status);
    void announce() const {
        if (on_ready) {
            on_ready();
        }
    }

    const std::shared_ptr<Service> service_;
    Context context_;
    const bool needs_leader_;
    etcdserverpb::RangeRequest rest_;  // for the keys after the chunk; its limit is the client's
    std::int64_t chunk_keys_max_ = first_chunk_keys_max;
    std::vector<fsm::RangeItem> chunk_;
    std::size_t chunk_bytes_ = 0;          // counted as queued
    etcdserverpb::RangeResponse summary_;  // the rest of the last response, from the first read
    bool has_request_ = false;
    bool is_reading_ = false;
    bool has_chunk_ = false;  // it can be empty
    bool is_last_chunk_ = false;
    std::optional<Status> end_;
};

void RangeStream::take_request(std::string_view bytes) {
    has_request_ = true;
    etcdserverpb::TxnRequest txn;
    etcdserverpb::RangeRequest& range = *txn.add_success()->mutable_request_range();
    if (Status status = parse(bytes, Worker::small_request_bytes_max, range);
        status.code != GrpcCode::ok) {
        finish(std::move(status));
    } else if (const fsm::Refusal fault = fsm::txn_fault(txn); fault != fsm::Refusal::none) {
        finish(status_for({.cause = Cause::invalid, .refusal = fault}));
    } else if (fsm::is_sorted(range)) {
        finish({GrpcCode::unimplemented, "RangeStream does not support custom sort orders"});
    } else if (fsm::is_filtered(range)) {
        finish({GrpcCode::unimplemented, "RangeStream does not support revision filters"});
    } else {
        rest_ = std::move(range);
        announce();
    }
}

Task RangeStream::read_chunk(std::shared_ptr<RangeStream> self) {
    const auto txn = std::make_shared<etcdserverpb::TxnRequest>();
    etcdserverpb::RangeRequest& range = *txn->add_success()->mutable_request_range() = self->rest_;
    range.set_limit(range.limit() > 0 ? std::min(range.limit(), self->chunk_keys_max_)
                                      : self->chunk_keys_max_);
    // After the first read, this node has the revision.
    const bool lacks_leader = self->needs_leader_ && self->service_->view().leader == 0;
    const bool is_local = self->summary_.has_header() || (range.serializable() && !lacks_leader);
    Result<fsm::TxnReading> reading =
        co_await ask(*self->service_, self->context_,
                     ReadEtcd{txn, is_local ? Consistency::local : Consistency::linearizable});
    self->is_reading_ = false;
    if (!reading) {
        self->finish(status_for(reading.error(), self->context_.caller));
    } else if (!self->end_) {
        self->keep_chunk(std::move(*reading));
    }
}

// Large chunks need fewer reads of the past. But Kubernetes opens dozens of streams at once, and
// all of them must fit into the memory.
std::size_t RangeStream::chunk_bytes_max() const {
    const std::size_t share = service_->options().streams.queued_bytes_max / 8 / open_count;
    return std::clamp(share, std::size_t{16} << 10, std::size_t{1} << 20);
}

void RangeStream::keep_chunk(fsm::TxnReading reading) {
    const std::size_t bytes_max = chunk_bytes_max();
    fsm::RangeResult& result = reading.ranges.front();
    if (!summary_.has_header()) {
        set_header(service_->view(), reading.revision, *summary_.mutable_header());
        summary_.set_count(static_cast<std::int64_t>(result.count));
        summary_.set_more(!rest_.count_only() && rest_.limit() > 0 &&
                          summary_.count() > rest_.limit());
        rest_.set_revision(rest_.revision() > 0 ? rest_.revision() : summary_.header().revision());
    }
    // Without sorting, the items are in the order of their names.
    std::int64_t keys = 0;
    for (fsm::RangeItem& item : result.items) {
        const std::size_t bytes =
            item_overhead_bytes + item.name.size() + item.value.bytes.or_empty().size();
        if (keys > 0 && (keys == rest_.limit() || chunk_bytes_ + bytes > bytes_max)) {
            break;
        }
        chunk_.push_back(std::move(item));
        chunk_bytes_ += bytes;
        ++keys;
    }
    is_last_chunk_ = keys == 0 || keys == rest_.limit() || chunk_.size() == result.count;
    if (!is_last_chunk_) {
        rest_.set_key(chunk_.back().name + '\0');
        rest_.set_limit(rest_.limit() > 0 ? rest_.limit() - keys : 0);
        // As many as fill a chunk, if the next keys are like these.
        chunk_keys_max_ = 1 + static_cast<std::int64_t>(chunk_.size() * bytes_max / chunk_bytes_);
    }
    has_chunk_ = true;
    service_->statistics()->streams.queued_bytes.add(chunk_bytes_);
    announce();
    service_->note_blocked(*this);
}

bool RangeStream::next(std::string& out) {
    if (!has_chunk_) {
        if (has_request_ && !end_ && !std::exchange(is_reading_, true)) {
            spawn(service_->executor(), read_chunk(shared_from_this()), "etcd range stream");
        }
        return false;
    }
    etcdserverpb::RangeStreamResponse response;
    etcdserverpb::RangeResponse& part = *response.mutable_range_response();
    if (is_last_chunk_) {
        part = summary_;
        end_ = Status();
    }
    for (const fsm::RangeItem& item : chunk_) {
        fsm::encode_key_value(item.name, item.value, *part.add_kvs());
    }
    response.AppendToString(&out);
    drop_chunk();
    return true;
}

void RangeStream::drop_chunk() {
    raft::Counter& queued = service_->statistics()->streams.queued_bytes;
    queued.set(queued.value() - std::exchange(chunk_bytes_, 0));
    chunk_ = std::vector<fsm::RangeItem>();
    has_chunk_ = false;
    unlink();
}

void RangeStream::finish(Status status) {
    if (!end_) {
        end_ = std::move(status);
    }
    drop_chunk();
    announce();
}

}  // namespace

std::shared_ptr<Stream> open_range_stream(const Call& call, std::shared_ptr<Service> service) {
    return std::make_shared<RangeStream>(call, std::move(service));
}

}  // namespace cairn::server::etcd
