#include "server/base/moment.h"

#include <charconv>
#include <chrono>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <set>

#include <regex.h>
#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

constexpr std::string_view whole_second_ending = ".9999999999Z";
constexpr std::time_t seconds_per_day = 86'400;

std::tm local_calendar_time(std::time_t seconds) {
    std::tm local{};
    ::localtime_r(&seconds, &local);
    return local;
}

bool is_zone_file(const std::filesystem::path& path) {
    std::ifstream file(path, std::ios::binary);
    std::string magic(4, '\0');
    file.read(magic.data(), std::ssize(magic));
    return magic == "TZif" && file.seekg(-1, std::ios::end).get() == '\n';
}

// Whether TZ needs no file: UTC, or a POSIX rule such as "CET-1CEST,M3.5.0,M10.5.0/3". Daylight
// saving time must have its dates, or the C library assumes those of the USA.
bool is_zone_rule(const std::string& zone) {
    const std::string pattern = fmt::format(
        "^((Etc/)?(UTC|GMT)|{0}{1}({0}({1})?(,{2}(/[+-]?[0-9:]+)?){{2}})?)?$",
        "([A-Za-z]{3,}|<[A-Za-z0-9+-]{3,}>)", "[+-]?([01]?[0-9]|2[0-4])(:[0-5][0-9]){0,2}",
        "(J?[0-9]{1,3}|M([1-9]|1[0-2])[.][1-5][.][0-6])");
    regex_t rule;
    if (::regcomp(&rule, pattern.c_str(), REG_EXTENDED | REG_NOSUB) != 0) {
        return false;
    }
    const bool matches = ::regexec(&rule, zone.c_str(), 0, nullptr, 0) == 0;
    ::regfree(&rule);
    return matches;
}

// Returns the name of the local time zone if the C library can't load it and silently uses UTC.
std::optional<std::string> unknown_zone() {
    const char* const variable = ::secure_getenv("TZ");
    if (variable == nullptr) {
        const std::string path = "/etc/localtime";
        std::error_code missing;  // a machine without the file uses UTC
        const bool is_set = std::filesystem::exists(std::filesystem::symlink_status(path, missing));
        return is_set && !is_zone_file(path) ? std::optional(path) : std::nullopt;
    }
    const std::string zone = variable + (*variable == ':' ? 1 : 0);
    const char* const given = ::secure_getenv("TZDIR");
    const std::filesystem::path directory =
        given != nullptr && *given != '\0' ? given : "/usr/share/zoneinfo";
    return is_zone_rule(zone) || is_zone_file(directory / zone)
               ? std::nullopt
               : std::optional("TZ=" + printable(zone));
}

std::chrono::year_month_day calendar_date(const std::tm& local) {
    return std::chrono::year(local.tm_year + 1900) / (local.tm_mon + 1) / local.tm_mday;
}

// The reading of a local clock, as seconds since it showed 1970.
std::time_t wall_seconds(const std::tm& local) {
    const std::chrono::sys_days day(calendar_date(local));
    return day.time_since_epoch().count() * seconds_per_day +
           (std::time_t{local.tm_hour} * 60 + local.tm_min) * 60 + local.tm_sec;
}

// The Unix times up to `latest` at which the local clock has this reading.
std::set<std::time_t> occurrences_of(std::time_t wall, std::time_t latest) {
    std::set<std::time_t> found;
    for (const std::time_t nearby : {wall - seconds_per_day, wall, wall + seconds_per_day}) {
        const std::time_t time = wall - (wall_seconds(local_calendar_time(nearby)) - nearby);
        if (time <= latest && wall_seconds(local_calendar_time(time)) == wall) {
            found.insert(time);
        }
    }
    return found;
}

// None if there is no such date or time.
Expected<std::optional<std::int64_t>> utc_ns_of_local(const std::tm& local, bool has_date,
                                                      std::time_t now) {
    const std::time_t wall = wall_seconds(local);
    if (!calendar_date(local).ok() || local.tm_sec > 59 || wall < 0 ||
        wall > INT64_MAX / ns_per_s - 2 * seconds_per_day) {
        return std::optional<std::int64_t>();
    }
    if (const std::optional<std::string> zone = unknown_zone()) {
        return Error::invalid(
            "the time zone " + *zone +
            " has no valid zone file; install tzdata, or give an offset as in '2026-12-26 "
            "14:05:00 +0100'");
    }
    std::set<std::time_t> times = occurrences_of(wall, has_date ? INT64_MAX : now);
    if (!has_date && times.empty() && wall > wall_seconds(local_calendar_time(now))) {
        times = occurrences_of(wall - seconds_per_day, now);
    }
    if (times.size() == 1) {
        return std::optional<std::int64_t>(*times.begin() * ns_per_s);
    }
    return Error::invalid(
        times.empty() ? "the local time zone skips that time when its clocks go forward"
                      : fmt::format("the local time zone has that time twice; use '{}' or '{}'",
                                    local_time_text(*times.begin() * ns_per_s),
                                    local_time_text(*times.rbegin() * ns_per_s)));
}

Moment whole_second_from(std::int64_t utc_ns) {
    return utc_ns < 0 || utc_ns > INT64_MAX - ns_per_s
               ? Moment{.utc_ns = utc_ns}
               : Moment{.utc_ns = utc_ns - utc_ns % ns_per_s + ns_per_s - 1,
                        .is_whole_second = true};
}

}  // namespace

std::int64_t Moment::earliest_ns() const {
    return utc_ns.value_or(0) - (is_whole_second ? ns_per_s - 1 : 0);
}

std::string Moment::text() const {
    if (!utc_ns) {
        return std::to_string(index);
    }
    std::string text = rfc3339_text(*utc_ns);
    if (is_whole_second) {
        return text.erase(text.find('.')).append(whole_second_ending);
    }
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
        return Moment{.utc_ns = now_utc_ns - *ago_ns, .ago_ns = ago_ns};
    }
    const std::optional<std::int64_t> utc_ns = parse_rfc3339(text);
    if (!utc_ns) {
        return std::nullopt;
    }
    if (text.ends_with(whole_second_ending)) {
        return whole_second_from(*utc_ns);
    }
    return Moment{.utc_ns = *utc_ns % ns_per_ms == 0 && *utc_ns < INT64_MAX - ns_per_ms
                                ? *utc_ns + ns_per_ms - 1
                                : *utc_ns};
}

std::string doubtful_moment_text(std::uint64_t index, std::uint64_t other_index) {
    return "That moment is in doubt, because the cluster's clock has jumped or showed the time "
           "twice. By the times of the changes it is index " +
           std::to_string(index) + ", but it can also mean index " + std::to_string(other_index) +
           ". Use one of these indexes instead.";
}

bool is_duration_moment(std::string_view text) {
    return parse_moment(text, 0).value_or(Moment()).ago_ns.has_value();
}

std::optional<Moment> parse_printed_time(std::string_view text) {
    constexpr std::size_t seconds_end = std::string_view("2026-12-26 14:05:00").size();
    const bool has_ms = text.size() > seconds_end && text[seconds_end] == '.';
    const std::size_t zone_at = seconds_end + (has_ms ? 4 : 0);
    if (text.size() != zone_at + 6 || text[zone_at] != ' ') {
        return std::nullopt;
    }
    const std::string rfc3339 = std::string(text).insert(zone_at + 4, ":").erase(zone_at, 1);
    const std::optional<std::int64_t> utc_ns = parse_rfc3339(rfc3339);
    if (!utc_ns) {
        return std::nullopt;
    }
    return has_ms ? parse_moment(rfc3339, 0) : whole_second_from(*utc_ns);
}

Expected<std::optional<Moment>> parse_local_moment(std::string_view text, std::int64_t now_utc_ns) {
    if (const std::optional<Moment> moment = parse_moment(text, now_utc_ns)) {
        return moment;
    }
    if (const std::optional<Moment> moment = parse_printed_time(text)) {
        return moment;
    }
    const std::string terminated(text);
    for (const std::string_view format :
         {"%H:%M", "%H:%M:%S", "%Y-%m-%d", "%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M",
          "%Y-%m-%dT%H:%M:%S"}) {
        std::tm local = local_calendar_time(now_utc_ns / ns_per_s);
        local.tm_hour = local.tm_min = local.tm_sec = 0;
        const char* const end = ::strptime(terminated.c_str(), std::string(format).c_str(), &local);
        if (end != terminated.c_str() + terminated.size()) {
            continue;
        }
        const auto found = utc_ns_of_local(local, format.starts_with("%Y"), now_utc_ns / ns_per_s);
        if (!found) {
            return found.error();
        }
        const std::optional<std::int64_t>& utc_ns = *found;
        if (!utc_ns) {
            break;
        }
        return std::optional(format.ends_with("%S") ? whole_second_from(*utc_ns)
                                                    : Moment{.utc_ns = *utc_ns + ns_per_ms - 1});
    }
    return std::optional<Moment>();
}

std::string local_time_text(std::int64_t utc_ns, bool with_ms) {
    const std::tm local = local_calendar_time(utc_ns / ns_per_s);
    std::string text(64, '\0');
    text.resize(std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M:%S %z", &local));
    if (with_ms) {
        text.insert(text.rfind(' '), fmt::format(".{:03}", utc_ns % ns_per_s / ns_per_ms));
    }
    return text;
}

}  // namespace cairn::server
