#include "server/observe/metrics_thread.h"

#include <algorithm>
#include <utility>

#include <boost/asio/post.hpp>
#include <pthread.h>

namespace cairn::server {

bool MetricsThread::submit(MetricsBuilder node, std::function<void(std::string)> done) {
    constexpr int waiting_max = 16;
    if (waiting_ >= waiting_max) {
        return false;
    }
    if (!thread_) {
        thread_.emplace(1);
        boost::asio::post(*thread_, [] { pthread_setname_np(pthread_self(), "cairn-metrics"); });
    }
    ++waiting_;
    boost::asio::post(*thread_,
                      [this, metrics = std::move(node), done = std::move(done)]() mutable {
                          add_gateway_metrics(gateways_, metrics);
                          add_process_metrics(metrics);
                          metrics.gauge("cairn_certificate_expiry_timestamp_seconds",
                                        "Unix time at which the first certificate that this node "
                                        "depends on expires, including CAs; 0 without TLS.",
                                        certificate_expires_s());
                          done(metrics.text());
                          --waiting_;
                      });
    return true;
}

std::int64_t MetricsThread::certificate_expires_s() const {
    std::int64_t first_s = 0;
    for (const auto& identity : identities_) {
        const std::int64_t expires_s = identity->get()->expires_s();
        first_s = first_s == 0 ? expires_s : std::min(first_s, expires_s);
    }
    return first_s;
}

void MetricsThread::stop() {
    if (thread_) {
        thread_->stop();
        thread_->join();
    }
}

}  // namespace cairn::server
