#include "server/program/certificate_keeper.h"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <utility>

#include <spdlog/spdlog.h>

namespace cairn::server {
namespace {

constexpr std::int64_t reminder_interval_s = 86'400;
// Like the alert CairnCertificateExpires.
constexpr std::int64_t expiry_warning_s = 21 * reminder_interval_s;

// Logs the certificates that need attention, and with `logs_all` the others, too. Returns the
// seconds until that is due again.
std::int64_t log_certificates(const CertificateKeeper::Kept& kept, bool logs_all) {
    const std::shared_ptr<raft::TlsContext> context = kept.identity->get();
    const raft::TlsChain& chain = context->chain();
    const std::int64_t now_s = std::time(nullptr);
    std::int64_t wait_s = reminder_interval_s;
    for (const auto* certificates : {&chain.own, &chain.other_cas}) {
        for (const raft::TlsCertificate& certificate : *certificates) {
            const std::int64_t left_s = certificate.until_s - now_s;
            const std::string text = kept.option + ": " + certificate.text(now_s);
            if (now_s < certificate.from_s) {
                spdlog::error("{}; check the clock", text);
            } else if (left_s < expiry_warning_s) {
                spdlog::log(left_s > 0 ? spdlog::level::warn : spdlog::level::err,
                            "{}; renew it and send SIGHUP", text);
            } else if (logs_all) {
                spdlog::info("{}", text);
            }
            wait_s = left_s > 0 ? std::min(wait_s, left_s + 1) : wait_s;
        }
    }
    if (logs_all && !chain.objection.empty()) {
        spdlog::error("{}: {}; replace it and send SIGHUP", kept.option, chain.objection);
    }
    return wait_s;
}

bool reload_certificates(const CertificateKeeper::Kept& kept) {
    const std::string error = kept.identity->renew(kept.host);
    if (error.empty()) {
        spdlog::info("{}: reloaded; new connections use it", kept.option);
    } else {
        spdlog::error("{}: keeping the current certificate: {}", kept.option, error);
    }
    return error.empty();
}

}  // namespace

CertificateKeeper::CertificateKeeper(std::vector<Kept> kept)
    : kept_(std::move(kept)), thread_([this](const std::stop_token& stop) { run(stop); }) {}

void CertificateKeeper::reload() {
    const std::lock_guard lock(mutex_);
    wants_reload_ = true;
    wanted_.notify_one();
}

void CertificateKeeper::run(const std::stop_token& stop) {
    bool reloads = false;
    for (bool is_first = true; !stop.stop_requested(); is_first = false) {
        std::int64_t wait_s = reminder_interval_s;
        for (const Kept& kept : kept_) {
            const bool is_new = reloads ? reload_certificates(kept) : is_first;
            wait_s = std::min(wait_s, log_certificates(kept, is_new));
        }
        std::unique_lock lock(mutex_);
        reloads = wanted_.wait_for(lock, stop, std::chrono::seconds(wait_s),
                                   [this] { return wants_reload_; });
        wants_reload_ = false;
    }
}

}  // namespace cairn::server
