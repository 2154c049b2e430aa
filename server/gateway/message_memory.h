// The part of its gateway's memory that one response, or one message on a WebSocket, has.
//
// Used on the gateway thread. It doesn't outlive its connection, which is closed if other users
// need the memory while it waits for the client.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "server/gateway/budget.h"
#include "server/service/call.h"

namespace cairn::server {

class Connection;

class MessageMemory final : public AnswerRoom {
 public:
    MessageMemory(Connection& connection, User user);
    // For one of many messages of a connection. `evict` is called instead of the connection's; see
    // Budget::Share.
    MessageMemory(Connection& connection, Budget& budget, std::function<bool()> evict);

    // Only while it has nothing.
    void set_user(User user) { share_.set_user(user); }
    // Has this much from now on, even if there is no room. Returns whether there is.
    bool hold(std::size_t bytes) { return share_.take(bytes); }
    std::size_t bytes() const { return share_.bytes(); }
    // Whether its user has to wait for more.
    bool is_short() const { return !share_.fits(share_.bytes() + 1); }
    // Waits until it has this much. False if there was no room in time. For `total_max`, see
    // Budget::Share::ask().
    Awaitable<bool> grow_to(std::size_t bytes, std::size_t total_max = SIZE_MAX);
    // Makes grow_to() fail now.
    void cancel();

    // What the request has in other shares until it is answered.
    void set_request_bytes(std::size_t bytes) { request_bytes_ = bytes; }
    bool take_for(std::size_t answer_bytes) override;
    Awaitable<bool> wait_for(std::size_t answer_bytes) override;

 private:
    // The most that an answer needs until it is formatted.
    std::size_t needed_for(std::size_t answer_bytes) const;

    Connection& connection_;
    Budget::Share share_;
    std::size_t request_bytes_ = 0;
    Timer* timer_ = nullptr;  // while it waits
};

}  // namespace cairn::server
