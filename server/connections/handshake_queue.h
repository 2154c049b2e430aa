// Paces the TLS handshakes of one gateway. Each takes about a millisecond of CPU time, and after a
// restart, thousands arrive at once. Together they take turns like one more store.
//
// For the gateway thread. The limit for connections bounds its lists.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>

#include "server/base/clock.h"
#include "server/connections/streams/send_turns.h"

namespace cairn::server {

class HandshakeQueue final : private Sender {
 public:
    // Handshakes that have begun hold OpenSSL's buffers. At this limit the others wait, until one
    // ends or its client has been silent for grace_ns. An incomplete ClientHello has no grace.
    static constexpr std::size_t begun_max = 1000;
    static constexpr std::int64_t grace_ns = 2'000'000'000;
    static constexpr std::size_t backlog_min = 128;  // see has_backlog()

    class Handshake {
     public:
        virtual ~Handshake() = default;
        // The queue removes the handshake before it calls either.
        virtual void take_step() = 0;
        virtual void give_way() = 0;

     private:
        friend HandshakeQueue;
        std::list<Handshake*>* list_ = nullptr;
        std::list<Handshake*>::iterator position_;
        std::int64_t grace_until_ns_ = 0;
    };

    explicit HandshakeQueue(SendTurns& turns, Clock& clock = system_clock())
        : turns_(turns), clock_(clock) {}

    // Its socket is ready. Handshakes that have begun come first.
    void wait_for_turn(Handshake& handshake);
    // After a step that didn't end it.
    void wait_for_client(Handshake& handshake, bool has_client_hello);
    // It has ended with a valid client certificate. If that took long, the other clients are
    // probably busy, too, and get more time. Otherwise each could lose its slot just before its
    // response, and none would get in.
    void record_authenticated(const Handshake& handshake);
    // Required before its destruction.
    void remove(Handshake& handshake);
    // To be called a few times in each grace_ns.
    void schedule();

    // Whether new connections had better wait in the kernel. For any thread.
    bool has_backlog() const { return has_backlog_.load(std::memory_order_relaxed); }

 private:
    void take_turn() override;
    bool is_full() const { return ready_.size() + stalled_.size() >= begun_max; }
    bool has_step() const;
    void move(Handshake& handshake, std::list<Handshake*>* to, bool is_first = false);

    SendTurns& turns_;
    Clock& clock_;
    std::list<Handshake*> fresh_;         // wait for their first step
    std::list<Handshake*> ready_;         // wait for a later step
    std::list<Handshake*> stalled_;       // wait for their clients; the first gives way first
    std::int64_t extended_until_ns_ = 0;  // no grace ends before
    std::atomic<bool> has_backlog_{false};
};

}  // namespace cairn::server
