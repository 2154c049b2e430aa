#include "server/observe/metrics_builder.h"

#include <algorithm>
#include <limits>
#include <sstream>

#include <prometheus/text_serializer.h>

namespace cairn::server {

void MetricsBuilder::begin(Type type, std::string_view name, std::string_view help) {
    const auto found = std::ranges::find(families_, name, &prometheus::MetricFamily::name);
    current_ = static_cast<std::size_t>(found - families_.begin());
    if (found == families_.end()) {
        families_.push_back({std::string(name), std::string(help), type, {}});
    }
}

prometheus::ClientMetric& MetricsBuilder::next(const Labels& labels) {
    prometheus::ClientMetric& metric = families_[current_].metric.emplace_back();
    for (const auto& [name, value] : labels) {
        metric.label.push_back({std::string(name), value});
    }
    return metric;
}

void MetricsBuilder::add_number(double value, const Labels& labels) {
    const bool counts = families_[current_].type == Type::Counter;
    prometheus::ClientMetric& metric = next(labels);
    (counts ? metric.counter.value : metric.gauge.value) = value;
}

void MetricsBuilder::add(const raft::DurationFigures& durations, const Labels& labels) {
    prometheus::ClientMetric& metric = next(labels);
    std::uint64_t cumulative = 0;
    for (std::size_t i = 0; i < durations.counts.size(); ++i) {
        cumulative += durations.counts[i];
        const double bound = i < raft::duration_bounds_ns.size()
                                 ? seconds(raft::duration_bounds_ns[i])
                                 : std::numeric_limits<double>::infinity();
        metric.histogram.bucket.push_back({cumulative, bound});
    }
    metric.histogram.sample_count = cumulative;
    metric.histogram.sample_sum = static_cast<double>(durations.sum_ns) / 1e9;
}

std::string MetricsBuilder::text() {
    std::erase_if(families_, [](const auto& family) { return family.metric.empty(); });
    std::ostringstream text;
    prometheus::TextSerializer().Serialize(text, families_);
    return text.str();
}

}  // namespace cairn::server
