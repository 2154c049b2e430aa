#include "server/connections/handshake_queue.h"

#include <algorithm>

namespace cairn::server {

void HandshakeQueue::wait_for_turn(Handshake& handshake) {
    move(handshake, handshake.list_ == &stalled_ ? &ready_ : &fresh_);
    schedule();
}

void HandshakeQueue::wait_for_client(Handshake& handshake, bool has_client_hello) {
    // A client gets the grace once, or it could keep its slot by sending single bytes.
    const bool gets_grace = has_client_hello && handshake.grace_until_ns_ == 0;
    const std::int64_t now_ns = clock_.steady_ns();
    if (gets_grace) {
        handshake.grace_until_ns_ = now_ns + grace_ns;
    }
    move(handshake, &stalled_, handshake.grace_until_ns_ <= now_ns);
}

void HandshakeQueue::record_authenticated(const Handshake& handshake) {
    const std::int64_t now_ns = clock_.steady_ns();
    if (handshake.grace_until_ns_ != 0 && handshake.grace_until_ns_ - now_ns < grace_ns / 2) {
        extended_until_ns_ = now_ns + grace_ns;
    }
}

void HandshakeQueue::remove(Handshake& handshake) {
    move(handshake, nullptr);
}

void HandshakeQueue::schedule() {
    if (has_step()) {
        turns_.line_up(*this, SendTurns::no_store);
    }
}

bool HandshakeQueue::has_step() const {
    if (!ready_.empty() || fresh_.empty() || !is_full()) {
        return !ready_.empty() || !fresh_.empty();
    }
    const std::int64_t until_ns = stalled_.front()->grace_until_ns_;
    return until_ns == 0 || std::max(until_ns, extended_until_ns_) <= clock_.steady_ns();
}

void HandshakeQueue::take_turn() {
    if (!has_step()) {
        return;
    }
    if (ready_.empty() && is_full()) {
        Handshake& oldest = *stalled_.front();
        remove(oldest);
        oldest.give_way();
    }
    Handshake& next = *(ready_.empty() ? fresh_ : ready_).front();
    remove(next);
    next.take_step();
    schedule();
}

void HandshakeQueue::move(Handshake& handshake, std::list<Handshake*>* to, bool is_first) {
    if (handshake.list_ != nullptr) {
        handshake.list_->erase(handshake.position_);
        handshake.list_ = nullptr;
    }
    if (to != nullptr) {
        handshake.position_ = to->insert(is_first ? to->begin() : to->end(), &handshake);
        handshake.list_ = to;
    }
    has_backlog_.store(fresh_.size() >= backlog_min, std::memory_order_relaxed);
}

}  // namespace cairn::server
