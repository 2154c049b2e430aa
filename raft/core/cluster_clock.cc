#include "raft/core/cluster_clock.h"

#include <algorithm>

namespace cairn::raft {

namespace {

// A message that is this much behind the previous one may have waited in a socket.
constexpr std::int64_t delay_ns_min = 250'000'000;
// Messages that have waited arrive together. If they agree for this long, the leader is right.
constexpr std::int64_t agreement_ns = 1'000'000'000;

bool is_usable(const ClockReading& reading, const LogPosition& last) {
    return reading.term == last.term && reading.term != 0 && reading.heard_ns >= 0 &&
           reading.heard_ns <= reading.now_ns && reading.now_ns <= stamp_ns_max;
}

}  // namespace

ClusterClock::ClusterClock(const LogPosition& last, std::int64_t steady_ns)
    : latest_{last.term, last.stamp_ns, last.stamp_ns - steady_ns}, best_(latest_) {}

void ClusterClock::resume(const ClockReading& saved, const Downtime& down, const LogPosition& last,
                          std::int64_t steady_ns) {
    catch_up(saved, last, steady_ns);
    has_gap_ = true;
    if (down.ns_max && is_usable(saved, last)) {
        offset_ns_max_ = saved.now_ns + std::min(*down.ns_max, stamp_ns_max) - steady_ns;
        proven_offset_ns_ = latest_.offset_ns + std::min(down.ns_min, stamp_ns_max);
    }
}

void ClusterClock::observe(Term term, std::int64_t heard_ns, std::int64_t steady_ns) {
    if (!agreed_since_ns_ || heard_ns + delay_ns_min < now_ns(steady_ns)) {
        agreed_since_ns_ = steady_ns;
    }
    latest_ = {term, heard_ns, heard_ns - steady_ns};
    const bool is_confirmed = steady_ns - *agreed_since_ns_ >= agreement_ns;
    if (is_confirmed || term != best_.term || latest_.offset_ns >= best_.offset_ns) {
        best_ = latest_;
    }
    offset_ns_max_ = is_confirmed ? latest_.offset_ns : std::max(offset_ns_max_, latest_.offset_ns);
    proven_offset_ns_ = latest_.offset_ns;
    has_gap_ = has_gap_ && !is_confirmed;
}

void ClusterClock::on_entry(std::int64_t stamp_ns) {
    if (best_.heard_ns < stamp_ns) {
        best_ = latest_;
    }
}

void ClusterClock::catch_up(const ClockReading& other, const LogPosition& last,
                            std::int64_t steady_ns) {
    if (!is_usable(other, last)) {
        return;
    }
    // Clocks differ in speed by at most a tenth. What the other clock has gained before the last
    // entry was stamped must not count against that entry.
    const std::int64_t drift_ns = std::max<std::int64_t>(last.stamp_ns - other.heard_ns, 0) / 10;
    const std::int64_t limit_ns = other.heard_ns < last.stamp_ns
                                      ? std::min(proven_offset_ns_, offset_ns_max_)
                                      : offset_ns_max_;
    const Sample sample{last.term,
                        std::max(last.stamp_ns, std::min(other.heard_ns, best_.heard_ns)),
                        std::min(other.now_ns - drift_ns - steady_ns, limit_ns)};
    latest_ = sample.offset_ns > latest_.offset_ns ? sample : latest_;
    best_ = sample.offset_ns > best_.offset_ns ? sample : best_;
    has_gap_ = has_gap_ && other.has_gap;
}

}  // namespace cairn::raft
