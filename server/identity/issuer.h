// One issuer: keeps its keys and its discovery document current, and verifies its JWTs.
//
// For any thread. It fetches on a thread of its own, so a slow issuer delays no other.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "server/identity/issuer_calls.h"
#include "server/identity/issuers.h"
#include "server/identity/jwt.h"
#include "server/identity/key_set.h"

namespace cairn::server {

class Issuer {
 public:
    // It starts with the keys of `previous`, which may be null, if they are from the same source.
    // Its thread calls `on_key_dropped` after it has stopped trusting a key.
    Issuer(IssuerCalls calls, const Issuer* previous, std::function<void()> on_key_dropped);

    const IssuerCalls& calls() const { return calls_; }
    const IssuerSettings& settings() const { return calls_.settings; }
    IssuerDocument document() const;
    // False until the first fetch has ended.
    bool lacks_keys() const;

    // See identity_in() for `nonce`.
    JwtVerdict verify(const ParsedJwt& jwt, std::optional<std::string_view> nonce);
    // Fetches as soon as the rate limit allows.
    void refresh();
    // Joins the thread, and drops the keys. Only for the owner.
    void stop();

 private:
    using Time = std::chrono::steady_clock::time_point;
    using Signal = std::shared_ptr<std::atomic<bool>>;

    // A JWT with an unknown key waits for one fetch that starts after its arrival.
    struct Wait {
        Signal is_fetched;
        Time forget_at = Time::max();  // set once that fetch has ended
    };

    JwtVerdict without_key(const ParsedJwt& jwt, const SigningKeys& tried);
    void run(const std::stop_token& stop);
    // Returns why it failed, or an empty string.
    std::string fetch(const std::stop_token& stop);
    void replace_keys(SigningKeys keys);
    void end_waits(const Signal& is_fetched);

    const IssuerCalls calls_;
    const std::function<void()> on_key_dropped_;
    Time document_due_at_;                  // only for the thread
    std::chrono::seconds keys_max_age_{0};  // likewise

    mutable std::mutex mutex_;
    std::condition_variable_any wanted_;
    bool wants_fetch_ = false;
    bool has_tried_ = false;
    bool has_failed_ = false;  // the last fetch of the keys
    bool is_stopped_ = false;
    IssuerDocument document_;
    SigningKeys keys_;
    Time keys_fetched_at_;
    Signal next_fetch_ = std::make_shared<std::atomic<bool>>(false);
    std::map<std::size_t, Wait> waits_;  // by the hash of the JWT
    std::jthread thread_;
};

}  // namespace cairn::server
