#include "server/store/history/history_copier.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "cairn/server/v1/peer.pb.h"
#include "server/base/duration.h"

namespace cairn::server {

namespace {

constexpr std::size_t copied_part_bytes = std::size_t{256} << 10;
constexpr std::int64_t copy_timeout_ns = 2 * ns_per_s;
constexpr std::int64_t copy_retry_ns = 10 * ns_per_s;

// Sends an empty part if this node lacks the changes. A reply that is lost counts as none.
Procedure<Failure> send_history_part(raft::Transport& transport, raft::NodeId member,
                                     v1::HistoryRequest request, HistoryReader& reader) {
    const auto note = std::make_shared<v1::PeerNote>();
    const auto on_disk = [note, request](history::Archive& archive) {
        fsm::Cursor after = history::decode_place(request.after()).place;
        const fsm::Cursor until = history::decode_place(request.until()).place;
        const std::optional<history::Archive::Span> newest = archive.span_before(until);
        if (!newest || after >= until) {
            return history::Progress::too_old;
        }
        if (request.may_skip()) {
            const fsm::Cursor complete = archive.oldest_complete().place;
            after = std::max({after, newest->after.place, complete < until ? complete : after});
        }
        return history::read_part(archive, after, until, copied_part_bytes,
                                  *note->mutable_history_part());
    };
    const Failure failure = co_await reader.read_disk(on_disk);
    if (failure != Failure::none && failure != Failure::too_old) {
        co_return failure;
    }
    note->mutable_history_part()->set_request_id(request.id());
    transport.send_application(member, note->SerializeAsString());
    co_return Failure::none;
}

}  // namespace

void HistoryCopier::turn(std::int64_t now_ns) {
    next_round_ns_ = next_turn::never;
    const history::ArchiveStatus& status = keeper_.status();
    if (peer_ != 0 || !keeper_.is_on() || !status.missing_after || !keeper_.is_status_current()) {
        return;
    }
    if (std::exchange(until_, status.oldest.place) != until_) {
        retries_.clear();
    }
    const raft::Configuration& members = node_.core().configuration();
    for (const std::vector<raft::NodeId>* const some : {&members.voters, &members.learners}) {
        for (const raft::NodeId member : *some) {
            if (peer_ != 0 || member == node_.core().id()) {
                continue;
            }
            if (now_ns >= retries_[member].at_ns) {
                procedures_.spawn(copy_from(member, *status.missing_after));
            }
            next_round_ns_ = std::min(next_round_ns_, retries_[member].at_ns);
        }
    }
}

// A hole that no member can fill must not keep an idle store awake.
void HistoryCopier::back_off(std::int64_t pause_ns_min) {
    Retry& retry = retries_[peer_];
    retry.pause_ns = std::clamp(2 * retry.pause_ns, pause_ns_min, 6 * copy_retry_ns);
    retry.at_ns = procedures_.now_ns() + retry.pause_ns;
}

Procedure<> HistoryCopier::copy_from(raft::NodeId peer, fsm::Cursor after) {
    peer_ = peer;
    for (bool is_first = true; is_first || after != until_; is_first = false) {
        if (!ask(after, is_first)) {
            back_off(100 * ns_per_ms);
            break;
        }
        co_await procedures_.until(
            [this] { return part_ || procedures_.now_ns() - asked_ns_ > copy_timeout_ns; });
        const auto is_taken = std::make_shared<bool>(false);
        if (part_ && part_->has_after()) {
            after = history::decode_place(part_->last()).place;
            const auto part = std::make_shared<v1::HistoryPart>(std::move(*part_));
            co_await procedures_.offload(keeper_, [=, until = until_](history::Archive& archive) {
                *is_taken = archive.fill(*part, until);
            });
        }
        if (!*is_taken) {
            back_off(copy_retry_ns);
            break;
        }
    }
    peer_ = 0;
}

bool HistoryCopier::ask(const fsm::Cursor& after, bool may_skip) {
    v1::PeerNote note;
    v1::HistoryRequest& request = *note.mutable_history_request();
    // A reply for an earlier process of this node is harmless: the archive checks what it gets.
    request.set_id(++request_id_);
    history::encode_place({after}, *request.mutable_after());
    history::encode_place({until_}, *request.mutable_until());
    request.set_may_skip(may_skip);
    asked_ns_ = procedures_.now_ns();
    part_.reset();
    return transport_.send_application(peer_, note.SerializeAsString());
}

void HistoryCopier::on_request(raft::NodeId from, const v1::HistoryRequest& request,
                               std::int64_t now_ns) {
    // After a failure, the member times out and asks another one.
    reads_.start({UINT64_MAX - from, now_ns + copy_timeout_ns,
                  std::bind_front(send_history_part, std::ref(transport_), from, request),
                  [](Failure /*failure*/) {}});
}

void HistoryCopier::on_part(raft::NodeId from, v1::HistoryPart part) {
    if (from == peer_ && part.request_id() == request_id_ && !part_) {
        part_ = std::move(part);
    }
}

void HistoryCopier::on_receiving(raft::NodeId peer) {
    asked_ns_ = peer == peer_ ? procedures_.now_ns() : asked_ns_;
}

void HistoryCopier::on_disconnected(raft::NodeId peer) {
    if (peer == peer_ && !part_) {
        part_.emplace();
    }
}

}  // namespace cairn::server
