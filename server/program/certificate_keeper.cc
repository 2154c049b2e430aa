#include "server/program/certificate_keeper.h"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/store/node_problem.h"

namespace cairn::server {
namespace {

constexpr std::chrono::seconds check_interval{1};
constexpr std::chrono::seconds retry_interval{60};
constexpr std::int64_t reminder_interval_s = 86'400;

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
            } else if (left_s < certificate_warning_s) {
                spdlog::log(left_s > 0 ? spdlog::level::warn : spdlog::level::err, "{}; renew it",
                            text);
            } else if (logs_all) {
                spdlog::info("{}", text);
            }
            wait_s = left_s > 0 ? std::min(wait_s, left_s + 1) : wait_s;
        }
    }
    if (logs_all && !chain.objection.empty()) {
        spdlog::error("{}: {}; replace it", kept.option, chain.objection);
    }
    return wait_s;
}

// Follows the files of one certificate.
class FileWatch {
 public:
    explicit FileWatch(const CertificateKeeper::Kept& kept)
        : kept_(kept), seen_(kept.identity->loaded_stamp()), tried_(seen_) {
        remind(true);
    }

    // Once in each check_interval. Files that have changed are read when they have rested for one
    // interval, because certificate and key are replaced one after the other.
    void check(bool is_told) {
        const std::string stamp = kept_.identity->files_stamp();
        const bool has_rested = std::exchange(seen_, stamp) == stamp;
        if (is_told || (has_rested && stamp != tried_)) {
            error_.clear();
            reload();
        } else if (has_rested && !error_.empty() && Clock::now() >= retry_at_) {
            reload();  // the certificate may have become valid
        }
        if (Clock::now() >= remind_at_) {
            remind(false);
        }
    }

 private:
    using Clock = std::chrono::steady_clock;

    void reload() {
        tried_ = seen_;
        retry_at_ = Clock::now() + retry_interval;
        const std::string before = std::exchange(error_, kept_.identity->renew(kept_.host));
        if (error_.empty()) {
            spdlog::info("{}: reloaded; new connections use it", kept_.option);
        } else if (error_ != before) {
            spdlog::error("{}: keeping the current certificate: {}", kept_.option, error_);
        } else {
            return;
        }
        remind(error_.empty());
    }

    void remind(bool logs_all) {
        remind_at_ = Clock::now() + std::chrono::seconds(log_certificates(kept_, logs_all));
    }

    const CertificateKeeper::Kept& kept_;
    std::string seen_;   // the stamp of the files at the last check
    std::string tried_;  // and at the last reload
    std::string error_;  // of that reload
    Clock::time_point retry_at_;
    Clock::time_point remind_at_;
};

}  // namespace

CertificateKeeper::CertificateKeeper(std::vector<Kept> kept)
    : kept_(std::move(kept)), thread_([this](const std::stop_token& stop) { run(stop); }) {}

void CertificateKeeper::reload() {
    const std::lock_guard lock(mutex_);
    wants_reload_ = true;
    wanted_.notify_one();
}

void CertificateKeeper::run(const std::stop_token& stop) {
    std::vector<FileWatch> watches(kept_.begin(), kept_.end());
    while (true) {
        std::unique_lock lock(mutex_);
        wanted_.wait_for(lock, stop, check_interval, [this] { return wants_reload_; });
        const bool is_told = std::exchange(wants_reload_, false);
        lock.unlock();
        if (stop.stop_requested()) {
            return;
        }
        for (FileWatch& watch : watches) {
            watch.check(is_told);
        }
    }
}

}  // namespace cairn::server
