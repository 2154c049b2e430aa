#include "server/base/moment.h"

#include <charconv>
#include <ctime>

#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

std::tm local_calendar_time(std::int64_t utc_ns) {
    const std::time_t seconds = utc_ns / ns_per_s;
    std::tm local{};
    ::localtime_r(&seconds, &local);
    return local;
}

// None for a day or a time that doesn't exist, such as one that daylight saving time skips.
std::optional<std::int64_t> utc_ns_of_local(const std::tm& local) {
    std::tm normal = local;
    normal.tm_isdst = -1;
    const std::time_t seconds = std::mktime(&normal);
    const bool exists = normal.tm_mday == local.tm_mday && normal.tm_hour == local.tm_hour &&
                        normal.tm_min == local.tm_min;
    return exists && seconds >= 0 && seconds < INT64_MAX / ns_per_s
               ? std::optional(seconds * ns_per_s)
               : std::nullopt;
}

}  // namespace

std::string Moment::text() const {
    if (!utc_ns) {
        return std::to_string(index);
    }
    std::string text = rfc3339_text(*utc_ns);
    return text.insert(text.size() - 1,
                       fmt::format("{:06}", *utc_ns < 0 ? 0 : *utc_ns % ns_per_ms));
}

std::optional<Moment> parse_moment(std::string_view text, std::int64_t now_utc_ns) {
    Moment moment;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), moment.index);
    if (error == std::errc() && end == text.data() + text.size()) {
        return moment;
    }
    if (const std::optional<std::int64_t> ago_ns = parse_duration(text)) {
        return Moment{.utc_ns = now_utc_ns - *ago_ns};
    }
    const std::optional<std::int64_t> utc_ns = parse_rfc3339(text);
    if (!utc_ns) {
        return std::nullopt;
    }
    return Moment{.utc_ns = *utc_ns % ns_per_ms == 0 && *utc_ns < INT64_MAX - ns_per_ms
                                ? *utc_ns + ns_per_ms - 1
                                : *utc_ns};
}

std::optional<Moment> parse_local_moment(std::string_view text, std::int64_t now_utc_ns) {
    if (const std::optional<Moment> moment = parse_moment(text, now_utc_ns)) {
        return moment;
    }
    std::string terminated(text);
    constexpr std::size_t zone_at = std::string_view("2026-12-26 14:05:00").size();
    if (text.size() == zone_at + 6 && text[zone_at] == ' ') {  // as local_time_text() writes it
        return parse_moment(terminated.insert(zone_at + 4, ":").erase(zone_at, 1), now_utc_ns);
    }
    for (const std::string_view format :
         {"%H:%M", "%H:%M:%S", "%Y-%m-%d", "%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M",
          "%Y-%m-%dT%H:%M:%S"}) {
        std::tm local = local_calendar_time(now_utc_ns);
        local.tm_hour = local.tm_min = local.tm_sec = 0;
        const char* const end = ::strptime(terminated.c_str(), std::string(format).c_str(), &local);
        if (end != terminated.c_str() + terminated.size()) {
            continue;
        }
        std::optional<std::int64_t> utc_ns = utc_ns_of_local(local);
        if (format.starts_with("%H") && utc_ns > now_utc_ns) {
            --local.tm_mday;
            ::timegm(&local);  // only to get into the month before
            utc_ns = utc_ns_of_local(local);
        }
        return utc_ns ? std::optional(Moment{.utc_ns = *utc_ns + ns_per_ms - 1}) : std::nullopt;
    }
    return std::nullopt;
}

std::string local_time_text(std::int64_t utc_ns) {
    const std::tm local = local_calendar_time(utc_ns);
    std::string text(64, '\0');
    text.resize(std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M:%S %z", &local));
    return text;
}

}  // namespace cairn::server
