// Sends a request to one node after the other until one can answer or time is up.
//
// For one thread; blocks. Starts with the first endpoint and stays with the one that answered
// last. A write is never sent again if it could be applied twice, and "nothing was changed" is only
// said if no attempt can have changed anything.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "server/client/api/exit_status.h"
#include "server/client/api/http_client.h"

namespace cairn::client {

// Whether a request may be sent more than once.
enum class Repeat : std::uint8_t {
    harmless,  // it reads
    keyed,     // it writes, with an Idempotency-Key
    unsafe,    // it writes
};

// What a response, or none, means for a command.
struct Verdict {
    bool again = false;    // another node, or this one later, may answer differently
    bool unknown = false;  // this or an earlier attempt may have been applied
    int exit_status = exit_done;
    std::string reason;  // one printable line, unless it succeeded
};

// `unknown_before` is Verdict::unknown of the attempts before.
Verdict judge(const server::HttpReply& reply, Repeat repeat, bool unknown_before);

struct Asked {
    server::HttpReply reply;
    Verdict verdict;
    server::Endpoint endpoint;  // the last one that was tried
};

// The longest time for one attempt, which leaves time for others.
std::chrono::milliseconds attempt_time(std::chrono::milliseconds timeout, std::size_t endpoints);

// For the request: shorter than the attempt, so that the node can still respond.
std::chrono::milliseconds server_deadline(std::chrono::milliseconds attempt);

// The pause after a round, counted from 0, in which no node could answer.
std::chrono::milliseconds round_pause(unsigned round);

class Endpoints {
 public:
    using Clock = std::chrono::steady_clock;

    Endpoints(std::vector<server::Endpoint> endpoints, std::chrono::milliseconds timeout,
              server::HttpAccess access = {});

    // For another thread, starting with the current node. `stop` ends its requests and pauses.
    Endpoints copy(std::chrono::milliseconds timeout, std::stop_token stop) const;

    // The same, but with no other node than the current one.
    Endpoints only_current() const;

    const server::Endpoint& current() const { return endpoints_[current_]; }
    server::HttpClient& client() { return client_; }
    std::chrono::milliseconds attempt() const { return attempt_time(timeout_, size()); }
    std::chrono::milliseconds timeout() const { return timeout_; }
    std::size_t size() const { return endpoints_.size(); }
    // How often all nodes were tried since begin().
    unsigned round() const { return static_cast<unsigned>(tried_ / endpoints_.size()); }
    const std::stop_token& stop() const { return stop_; }

    // Sleeps. False: the stop token has ended that.
    bool pause(std::chrono::nanoseconds time) const;

    // Calls `report` with a message when retries begin because the store is suspended. This object
    // and its later copies together do that once for each suspension, on any of their threads.
    void report_suspensions(void (*report)(const std::string&)) { report_ = report; }
    // Records that the store has served a request, so that the next suspension is reported too.
    void mark_served() { *is_suspended_ = false; }

    // The timeout starts now.
    void begin();
    // Goes to the next node, after a pause when all were tried. `asked` is the attempt at the
    // current one. False: time is up, or no node can respond until somebody changes a setting;
    // `asked` is then the attempt since begin() that says most about the cause.
    bool next(Asked& asked, std::chrono::milliseconds least_left = std::chrono::milliseconds(0));

    // `extra` is how much longer the server may take because the request tells it to wait. No other
    // node is tried after a response for which `is_last` returns true. Each attempt calls
    // `question`.
    Asked ask(const std::function<server::HttpQuestion()>& question, Repeat repeat,
              std::chrono::milliseconds extra = std::chrono::milliseconds(0),
              bool (*is_last)(const Asked&) = nullptr);
    Asked ask(const server::HttpQuestion& question, Repeat repeat) {
        return ask([&] { return question; }, repeat);
    }

 private:
    std::vector<server::Endpoint> endpoints_;
    server::HttpClient client_;
    std::chrono::milliseconds timeout_;
    std::size_t current_ = 0;
    std::size_t tried_ = 0;              // since begin()
    std::size_t failed_for_good_ = 0;    // how many in a row
    std::optional<Asked> most_telling_;  // since begin()
    Clock::time_point give_up_at_;
    std::stop_token stop_;
    void (*report_)(const std::string&) = nullptr;
    std::shared_ptr<std::atomic<bool>> is_suspended_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace cairn::client
