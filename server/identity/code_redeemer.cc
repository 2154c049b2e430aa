#include "server/identity/code_redeemer.h"

#include <algorithm>
#include <chrono>
#include <iterator>

#include <spdlog/spdlog.h>

#include "server/base/printable.h"

namespace cairn::server {
namespace {

constexpr std::size_t redeemer_threads_max = 4;
constexpr std::size_t queued_codes_max = 64;
// Anybody can send a wrong code, so this pause of a thread limits the load on the issuer.
constexpr std::chrono::milliseconds failed_code_pause{200};
constexpr std::chrono::seconds id_token_key_wait_max{30};

void finish_redemption(Redemption& redemption, JwtVerdict verdict) {
    redemption.verdict = std::move(verdict);
    redemption.is_done = true;
}

}  // namespace

std::shared_ptr<const Redemption> finished_redemption(JwtVerdict verdict) {
    auto redemption = std::make_shared<Redemption>();
    finish_redemption(*redemption, std::move(verdict));
    return redemption;
}

std::shared_ptr<const Redemption> CodeRedeemer::redeem(CodeRequest request) {
    const std::lock_guard lock(mutex_);
    if (is_stopped_) {
        return finished_redemption(unavailable());
    }
    if (threads_.size() < redeemer_threads_max) {
        threads_.emplace_back([this](const std::stop_token& stop) { run(stop); });
    }
    queued_.notify_one();
    const auto redemption = std::make_shared<Redemption>();
    queue_.emplace_back(std::move(request), redemption);
    if (queue_.size() > queued_codes_max) {
        // The busiest address loses its newest request, so that it can't keep others out.
        const auto dropped =
            std::ranges::max_element(queue_.rbegin(), queue_.rend(), {}, by_queued_of_address());
        finish_redemption(*dropped->second,
                          {.kind = JwtVerdict::Kind::unavailable,
                           .detail = "Too many sign-ins are waiting for the issuer."});
        queue_.erase(std::prev(dropped.base()));
    }
    return redemption;
}

void CodeRedeemer::stop() {
    std::unique_lock lock(mutex_);
    is_stopped_ = true;
    for (const auto& [request, redemption] : std::exchange(queue_, {})) {
        finish_redemption(*redemption, unavailable());
    }
    lock.unlock();
    threads_.clear();
}

void CodeRedeemer::run(const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (queued_.wait(lock, stop, [this] { return !queue_.empty(); })) {
        const auto next = std::ranges::min_element(queue_, {}, by_queued_of_address());
        const auto [request, redemption] = std::move(*next);
        queue_.erase(next);
        lock.unlock();
        if (redemption.use_count() > 1) {  // otherwise its client has given up
            finish_redemption(*redemption, verdict_for(request, stop));
            if (!redemption->verdict.jwt) {
                std::this_thread::sleep_for(failed_code_pause);
            }
        }
        lock.lock();
    }
}

JwtVerdict CodeRedeemer::verdict_for(const CodeRequest& request, const std::stop_token& stop) {
    const Expected<std::string> id_token =
        issuer_.calls().get_id_token(issuer_.document(), request, stop);
    if (!id_token && id_token.error().kind == Error::Kind::refused) {
        return {.detail = id_token.error().text};
    }
    const std::string fault = id_token ? "" : id_token.error().text;
    if (const std::lock_guard lock(mutex_);
        std::exchange(logged_fault_, fault) != fault && !id_token && !is_stopped_) {
        spdlog::warn("--issuers: {}: a sign-in failed: {}", issuer_.settings().name,
                     printable(fault));
    }
    if (!id_token) {
        issuer_.refresh();
        return unavailable();
    }
    const Expected<ParsedJwt> jwt = parse_jwt(*id_token);
    if (!jwt) {
        return {.detail = jwt.error().text};
    }
    const auto end_at = std::chrono::steady_clock::now() + id_token_key_wait_max;
    JwtVerdict verdict = issuer_.verify(*jwt, request.nonce);
    while (verdict.kind == JwtVerdict::Kind::fetching) {
        if (stop.stop_requested() || std::chrono::steady_clock::now() >= end_at) {
            return unavailable();
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
        if (*verdict.is_fetched) {
            verdict = issuer_.verify(*jwt, request.nonce);
        }
    }
    return verdict;
}

JwtVerdict CodeRedeemer::unavailable() const {
    return {.kind = JwtVerdict::Kind::unavailable,
            .detail = "This node can't reach the issuer " + in_quotes(issuer_.settings().name) +
                      "; its log has the cause."};
}

}  // namespace cairn::server
