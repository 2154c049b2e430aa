#include "server/observe/metrics_builder.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include <spdlog/fmt/fmt.h>

namespace cairn::server {
namespace {

// Bucket bounds are labels, so another format would rename their series.
std::string sample_text(double value) {
    if (std::isinf(value)) {
        return value > 0 ? "+Inf" : "-Inf";
    }
    return std::isnan(value) ? "NaN" : fmt::format("{:.16g}", value);
}

void append_label_value(std::string& text, std::string_view value) {
    for (const char letter : value) {
        if (letter == '\\' || letter == '"' || letter == '\n') {
            text += '\\';
        }
        text += letter == '\n' ? 'n' : letter;
    }
}

}  // namespace

void MetricsBuilder::begin(std::string_view type, std::string_view name, std::string_view help) {
    const auto found = std::ranges::find(families_, name, &Family::name);
    current_ = static_cast<std::size_t>(found - families_.begin());
    if (found == families_.end()) {
        families_.push_back({std::string(name),
                             fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n", name, help, type),
                             {}});
    }
}

void MetricsBuilder::add_sample(std::string_view suffix, const Labels& labels,
                                std::string_view value) {
    Family& family = families_[current_];
    std::string& text = family.samples;
    text.append(family.name).append(suffix);
    std::string_view separator = "{";
    for (const auto& [name, label_value] : labels) {
        text.append(std::exchange(separator, ",")).append(name).append("=\"");
        append_label_value(text, label_value);
        text += '"';
    }
    text.append(labels.empty() ? " " : "} ").append(value).append("\n");
}

void MetricsBuilder::add_number(double value, const Labels& labels) {
    add_sample("", labels, sample_text(value));
}

void MetricsBuilder::add(const raft::DurationFigures& durations, const Labels& labels) {
    add_sample("_count", labels, std::to_string(durations.count()));
    add_sample("_sum", labels, sample_text(static_cast<double>(durations.sum_ns) / 1e9));
    Labels with_bound = labels;
    std::string& bound = with_bound.emplace_back("le", "").second;
    std::uint64_t cumulative = 0;
    for (std::size_t i = 0; i < durations.counts.size(); ++i) {
        cumulative += durations.counts[i];
        bound = sample_text(i < raft::duration_bounds_ns.size()
                                ? seconds(raft::duration_bounds_ns[i])
                                : std::numeric_limits<double>::infinity());
        add_sample("_bucket", with_bound, std::to_string(cumulative));
    }
}

std::string MetricsBuilder::text() const {
    std::string text;
    for (const Family& family : families_) {
        if (!family.samples.empty()) {
            text.append(family.comments).append(family.samples);
        }
    }
    return text;
}

}  // namespace cairn::server
