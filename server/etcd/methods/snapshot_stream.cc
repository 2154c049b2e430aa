// Maintenance.Snapshot: sends a backup with the trailer that etcdctl checks. It has one piece of
// the backup in memory, and reads the next when the client has taken that.
#include <chrono>
#include <memory>
#include <string>
#include <tuple>
#include <utility>

#include "fsm/serialize.h"
#include "server/base/backup_trailer.h"
#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

class SnapshotStream final : public MethodStream,
                             public std::enable_shared_from_this<SnapshotStream> {
 public:
    explicit SnapshotStream(const Call& call)
        : MethodStream(call), reader_timer_(service_->executor()) {}

    // The request has no fields, and JSON clients may leave it out.
    bool wants_request() const override { return true; }
    void take_request(std::string_view /*bytes*/) override { begin(); }
    void end_requests() override { begin(); }
    bool next(std::string& out) override;

 private:
    static constexpr std::size_t blob_bytes_max = 32 * 1024;  // as in etcd
    // A node serves few backups at a time, so a client that reads nothing has to give way.
    static constexpr std::chrono::seconds reader_timeout{60};

    void begin();
    static Task run(std::shared_ptr<SnapshotStream> self);
    Awaitable<Status> send_backup();
    // Waits until next() has taken all of it. False if the client is gone or reads nothing.
    Awaitable<bool> send(std::string piece);
    void release() override { reader_timer_.cancel(); }

    Timer reader_timer_;
    Sha256 hash_;
    std::string piece_;
    std::size_t sent_bytes_ = 0;         // of piece_
    std::uint64_t remaining_bytes_ = 0;  // before the SHA-256
    bool has_begun_ = false;
};

void SnapshotStream::begin() {
    if (!std::exchange(has_begun_, true)) {
        spawn(service_->executor(), run(shared_from_this()), "etcd snapshot");
    }
}

Task SnapshotStream::run(std::shared_ptr<SnapshotStream> self) {
    Status status = co_await self->send_backup();
    std::string().swap(self->piece_);
    self->sent_bytes_ = 0;
    self->finish(std::move(status));
}

Awaitable<Status> SnapshotStream::send_backup() {
    const Result<CreateBackup::Answer> backup = co_await ask(call_, CreateBackup{});
    if (!backup) {
        co_return status_for(backup.error(), context_.caller);
    }
    const Download& download = **backup;
    std::string padding = backup_padding(download.bytes);
    remaining_bytes_ = download.bytes + padding.size();
    bool is_sent = true;
    for (std::uint64_t number = 0; is_sent && number < download.piece_count; ++number) {
        ReadPiece read{*backup, number};
        Result<std::string> piece = co_await service_->call(context_, std::move(read));
        if (!piece) {
            co_return status_for(piece.error(), context_.caller);
        }
        is_sent = co_await send(std::move(*piece));
    }
    if (is_sent) {
        is_sent = co_await send(std::move(padding));
    }
    if (is_sent) {
        is_sent = co_await send(hash_.finish());
    }
    co_return is_sent ? Status()
                      : Status{GrpcCode::deadline_exceeded,
                               "cairn: the client has read nothing of the snapshot for a minute"};
}

Awaitable<bool> SnapshotStream::send(std::string piece) {
    piece_ = std::move(piece);
    Charge charge(Use::response, service_->open_account(context_));
    charge.set(piece_.size());  // a node serves only a few backups at a time
    sent_bytes_ = 0;
    announce();
    while (!end_ && sent_bytes_ < piece_.size()) {
        const std::size_t before = sent_bytes_;
        reader_timer_.expires_after(reader_timeout);
        std::ignore = co_await reader_timer_.async_wait(as_value);  // next() cancels it
        if (sent_bytes_ == before) {
            co_return false;
        }
    }
    co_return !end_;
}

bool SnapshotStream::next(std::string& out) {
    const std::string_view blob = std::string_view(piece_).substr(sent_bytes_, blob_bytes_max);
    if (blob.empty()) {
        return false;
    }
    if (remaining_bytes_ > 0) {
        hash_.add(blob);
        remaining_bytes_ -= blob.size();
    }
    etcdserverpb::SnapshotResponse response;
    response.set_remaining_bytes(remaining_bytes_);
    response.set_blob(std::string(blob));
    fsm::append_serialized(response, out);
    sent_bytes_ += blob.size();
    if (sent_bytes_ == piece_.size()) {
        reader_timer_.cancel();
    }
    return true;
}

}  // namespace

std::shared_ptr<Stream> open_snapshot(const Call& call) {
    return std::make_shared<SnapshotStream>(call);
}

}  // namespace cairn::server::etcd
