// Redeems the codes of people who sign in at one issuer, on threads of its own. For any thread.
#pragma once

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "server/identity/issuer.h"
#include "server/identity/issuers.h"

namespace cairn::server {

// Returns a redemption that is done.
std::shared_ptr<const Redemption> finished_redemption(JwtVerdict verdict);

class CodeRedeemer {
 public:
    // The issuer must outlive it.
    explicit CodeRedeemer(Issuer& issuer) : issuer_(issuer) {}
    ~CodeRedeemer() { stop(); }

    std::shared_ptr<const Redemption> redeem(CodeRequest request);
    // Joins the threads. All redemptions, also later ones, end as `unavailable`.
    void stop();

 private:
    using Queued = std::pair<CodeRequest, std::shared_ptr<Redemption>>;

    // Orders requests by how many their address has in the queue. The caller holds the mutex.
    auto by_queued_of_address() const {
        return [this](const Queued& one) {
            return std::ranges::count(queue_, one.first.address_key,
                                      [](const Queued& each) { return each.first.address_key; });
        };
    }
    void run(const std::stop_token& stop);
    JwtVerdict verdict_for(const CodeRequest& request, const std::stop_token& stop);
    JwtVerdict unavailable() const;

    Issuer& issuer_;
    std::mutex mutex_;
    std::condition_variable_any queued_;
    std::deque<Queued> queue_;
    bool is_stopped_ = false;
    std::string logged_fault_;
    std::vector<std::jthread> threads_;  // once somebody signs in
};

}  // namespace cairn::server
