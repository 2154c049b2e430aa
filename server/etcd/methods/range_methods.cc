// Range and RangeStream. Both send a large range page by page, each when the client has taken the
// one before: Range as pieces of one response, RangeStream as a response each.
#include <algorithm>
#include <cstdint>
#include <iterator>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "fsm/etcd/txn.h"
#include "fsm/serialize.h"
#include "fsm/wire_writer.h"
#include "server/etcd/methods/key_value.h"
#include "server/etcd/methods/range_reader.h"

namespace cairn::server::etcd {
namespace {

std::size_t append_items(std::span<const fsm::RangeItem> items, std::string* out) {
    std::size_t bytes = 0;
    for (const fsm::RangeItem& item : items) {
        bytes += append_key_value(etcdserverpb::RangeResponse::kKvsFieldNumber, item.name,
                                  item.value, out);
    }
    return bytes;
}

// A sorted range can be all data. Most of that is values that it shares with the node.
std::size_t kept_bytes_max(const Service& service) {
    return service.pool().limits().bytes_max / 4;
}

// What both methods do between two pages.
class PagedStream : public MethodStream, public std::enable_shared_from_this<PagedStream> {
 public:
    explicit PagedStream(const Call& call)
        : MethodStream(call),
          charge_(service_->charges(), Use::response, service_->open_account(context_)) {
        context_.room = {&charge_, call.context.room.factor};
    }

    bool wants_request() const override { return false; }
    void take_request(std::string_view /*bytes*/) override {}
    void end_requests() override {}

 protected:
    // If there is no page, this starts to read the next one, which on_ready announces.
    bool has_page() {
        if (!has_page_ && reader_ && !end_ && !std::exchange(is_reading_, true)) {
            spawn(service_->executor(), read_page(shared_from_this()), "etcd range");
        }
        return has_page_;
    }
    void drop_page() {
        reader_->page = std::vector<fsm::RangeItem>();
        has_page_ = false;
        hold(0);
    }
    void hold(std::size_t bytes) {
        held_bytes_ = bytes;
        charge_.set(std::min(bytes, kept_bytes_max(*service_)));
    }
    void release() override {
        charge_.cancel();
        if (has_page_) {
            drop_page();
        }
    }

    WaitingCharge charge_;
    std::unique_ptr<RangeReader> reader_;
    bool has_page_ = false;  // it can be empty
    std::size_t held_bytes_ = 0;

 private:
    static Task read_page(std::shared_ptr<PagedStream> self) {
        const Call& call = self->call_;
        const std::size_t bytes_max = RangeReader::page_bytes_max(call.service);
        const std::optional<Problem> problem = co_await self->reader_->read(call, bytes_max);
        self->is_reading_ = false;
        self->has_page_ = !problem;
        self->hold(call.context.room.factor * self->reader_->page_memory_bytes);
        // A response that has begun goes on when there is room, however long that takes.
        const bool goes_on =
            !problem || (problem->code() == Code::overloaded && self->reader_->head.has_header());
        if (!goes_on || self->end_) {
            self->finish(problem ? status_for(*problem, call.context.caller) : Status());
        } else {
            self->announce();
        }
    }

    bool is_reading_ = false;
};

class RangePieces final : public PagedStream {
 public:
    // The reader has all keys in its page, or has been rewound. They take `keys_bytes` when they
    // are sent.
    RangePieces(const Call& call, std::unique_ptr<RangeReader> reader, std::size_t keys_bytes)
        : PagedStream(call), rest_bytes_(keys_bytes) {
        reader_ = std::move(reader);
        has_page_ = reader_->is_done();
        hold(reader_->page_memory_bytes);
    }

    std::size_t rest_bytes() const override { return has_sent_head_ ? rest_bytes_ : 0; }
    bool next(std::string& out) override {
        if (!std::exchange(has_sent_head_, true)) {
            return reader_->head.AppendToString(&out);
        }
        if (!has_page()) {
            return false;
        }
        constexpr std::size_t piece_bytes_max = std::size_t{64} << 10;
        std::vector<fsm::RangeItem>& page = reader_->page;
        for (std::size_t bytes = 0; bytes < piece_bytes_max && taken_ < page.size();) {
            const fsm::RangeItem item = std::move(page[taken_++]);
            const std::size_t item_bytes = append_items({&item, 1}, &out);
            bytes += item_bytes;
            rest_bytes_ -= item_bytes;
            hold(held_bytes_ - (RangeReader::bytes_of(item) - sizeof item));
        }
        if (taken_ == page.size()) {
            taken_ = 0;
            drop_page();
            end_ = reader_->is_done() ? std::optional(Status()) : std::nullopt;
        }
        return true;
    }

 private:
    std::size_t rest_bytes_;
    std::size_t taken_ = 0;  // of the page
    bool has_sent_head_ = false;
};

class RangeStream final : public PagedStream {
 public:
    using PagedStream::PagedStream;

    bool wants_request() const override { return !reader_ && !end_; }
    void end_requests() override {
        if (!reader_) {
            finish({GrpcCode::invalid_argument, "The request is incomplete."});
        }
    }
    void take_request(std::string_view bytes) override {
        etcdserverpb::TxnRequest txn;
        etcdserverpb::RangeRequest& range = *txn.add_success()->mutable_request_range();
        if (Status status = parse(bytes, Worker::small_request_bytes_max, range);
            status.code != GrpcCode::ok) {
            finish(std::move(status));
        } else if (const fsm::Refusal fault = fsm::txn_fault(txn); fault != fsm::Refusal::none) {
            finish(status_for({.reason = Reason::invalid_request, .refusal = fault}));
        } else if (fsm::is_sorted(range)) {
            finish({GrpcCode::unimplemented, "RangeStream does not support custom sort orders"});
        } else if (fsm::is_filtered(range)) {
            finish({GrpcCode::unimplemented, "RangeStream does not support revision filters"});
        } else {
            reader_ = std::make_unique<RangeReader>(std::move(range));
            announce();
        }
    }
    bool next(std::string& out) override {
        if (!has_page()) {
            return false;
        }
        const std::string head = reader_->is_done() ? reader_->head.SerializeAsString() : "";
        fsm::append_field_head(etcdserverpb::RangeStreamResponse::kRangeResponseFieldNumber,
                               head.size() + reader_->page_sent_bytes, &out);
        out += head;
        append_items(reader_->page, &out);
        drop_page();
        end_ = reader_->is_done() ? std::optional(Status()) : std::nullopt;
        return true;
    }
};

// gRPC announces the size of a response, so all pages are read first. They are kept if there is
// room: a second reading costs as much again, and fails without history on disk.
Awaitable<Reply> range_in_pieces(Call& call, std::unique_ptr<RangeReader> reader) {
    Charge& charge = *call.context.room.charge;
    const Account& account = *charge.account();
    const std::size_t bytes_max = kept_bytes_max(call.service);
    std::vector<fsm::RangeItem> kept;
    Charge kept_charge(Use::response, charge.account());
    bool keeps = true;
    std::size_t keys_bytes = 0;
    std::size_t memory_bytes = 0;

    Waiting& waiting = *call.waiting;
    // The read in progress may still wait for room, so the pages are freed before it ends.
    waiting.on_change = [&] {
        if (waiting.is_client_gone) {
            kept = std::vector<fsm::RangeItem>();
            kept_charge.set(0);
        }
    };
    const auto stop_listening = [](Waiting* ended) { ended->on_change = nullptr; };
    const std::unique_ptr<Waiting, decltype(stop_listening)> listener(&waiting, stop_listening);
    if (waiting.watch_client) {
        waiting.watch_client();
    }
    while (true) {
        if (waiting.is_client_gone) {
            co_return Reply{{GrpcCode::cancelled, "context canceled"}};
        }
        keys_bytes += reader->page_sent_bytes;
        const std::size_t bytes = reader->page_memory_bytes;
        memory_bytes += bytes;
        charge.set(0);
        keeps = keeps && (!reader->can_rewind() ||
                          account.tenant().balance.of(Use::response) + bytes <= bytes_max);
        kept_charge.set(keeps ? std::min(kept_charge.bytes() + bytes, bytes_max) : 0);
        if (!keeps) {
            kept = std::vector<fsm::RangeItem>();
        } else if (kept.empty()) {
            kept.swap(reader->page);
        } else {
            std::ranges::move(reader->page, std::back_inserter(kept));
        }
        if (reader->is_done()) {
            break;
        }
        if (const std::optional<Problem> problem = co_await reader->read(call, SIZE_MAX)) {
            co_return failure(call, *problem);
        }
    }
    if (keys_bytes + reader->head.ByteSizeLong() > INT32_MAX) {
        co_return Reply{status_for({.refusal = fsm::Refusal::result_too_large})};
    }
    reader->page = std::move(kept);
    reader->page_memory_bytes = keeps ? memory_bytes : 0;
    if (!keeps) {
        reader->rewind();
    }
    co_return Reply{.stream = std::make_shared<RangePieces>(call, std::move(reader), keys_bytes)};
}

}  // namespace

Awaitable<Reply> range(Call& call, etcdserverpb::RangeRequest& request) {
    auto reader = std::make_unique<RangeReader>(std::move(request));
    if (const std::optional<Problem> problem = co_await reader->read(call, SIZE_MAX)) {
        co_return failure(call, *problem);
    }
    const std::size_t keys_bytes = reader->page_sent_bytes;
    if (!reader->is_done() ||
        (keys_bytes > RangeReader::page_bytes_max(call.service) && reader->page.size() > 1)) {
        co_return co_await range_in_pieces(call, std::move(reader));
    }
    Reply reply;
    reply.message.reserve(reader->head.ByteSizeLong() + keys_bytes);
    fsm::append_serialized(reader->head, reply.message);
    append_items(reader->page, &reply.message);
    co_return reply;
}

std::shared_ptr<Stream> open_range_stream(const Call& call) {
    return std::make_shared<RangeStream>(call);
}

}  // namespace cairn::server::etcd
