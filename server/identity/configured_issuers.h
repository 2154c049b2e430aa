// The implementation of Issuers. It follows the file of --issuers, on a thread of its own.
//
// For any thread.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "server/base/expected.h"
#include "server/identity/accepted_jwts.h"
#include "server/identity/issuer_http.h"
#include "server/identity/issuers.h"

namespace cairn::server {

class ConfiguredIssuers final : public Issuers {
 public:
    ConfiguredIssuers(std::string path, IssuerHttp http)
        : path_(std::move(path)), http_(std::move(http)) {}

    // Reads the file, and starts the threads. Call it once, before all other functions.
    Expected<> start();
    // Reads the file and fetches all keys again, without blocking.
    void reload();
    // Returns the names of the issuers for which this node has no usable keys.
    std::vector<std::string> without_keys() const;

    std::shared_ptr<const VerifiedJwt> find_verified(std::string_view jwt) const override;
    JwtVerdict verify(std::string_view jwt) override;
    std::shared_ptr<const Redemption> redeem(CodeRequest request) override;
    bool take_lapse() override;
    std::vector<IssuerInfo> list() const override;
    std::optional<std::string> binding_fault(std::string_view issuer,
                                             const fsm::Claims& claims) const override;

 private:
    struct Running;
    using All = std::vector<std::shared_ptr<Running>>;

    All all() const;
    std::shared_ptr<Running> named(std::string_view name) const;
    Expected<> apply(const std::string& text);
    void follow_file(std::string tried, const std::stop_token& stop);

    const std::string path_;
    const IssuerHttp http_;
    AcceptedJwts accepted_;
    std::atomic<bool> has_dropped_key_ = false;

    mutable std::mutex mutex_;
    std::condition_variable_any wanted_;
    bool wants_reload_ = false;
    All all_;
    std::jthread thread_;
};

}  // namespace cairn::server
