#include "server/gateway/formats/parameters.h"

#include <algorithm>
#include <charconv>
#include <vector>

#include "fsm/text.h"
#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/base/percent.h"
#include "server/connections/http/http_types.h"
#include "server/connections/http/json_body.h"
#include "server/service/problem.h"

namespace cairn::server {
namespace {

using ParameterFault = std::optional<std::string>;

ParameterFault must_be(const QueryParameter& parameter, std::string_view what) {
    return parameter.name + " must be " + std::string(what) + ", not " + shown(parameter.value) +
           ".";
}

ParameterFault parse_number(const QueryParameter& parameter, std::uint64_t& number) {
    const auto& text = parameter.value;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error != std::errc() || end != text.data() + text.size()) {
        return must_be(parameter, "a whole number");
    }
    return std::nullopt;
}

ParameterFault parse_flag(const QueryParameter& parameter, bool& flag) {
    flag = equal_ignoring_case(parameter.value, "true");
    return flag || equal_ignoring_case(parameter.value, "false")
               ? std::nullopt
               : must_be(parameter, "true or false");
}

// A name or its start, which may be empty.
ParameterFault parse_name_part(const QueryParameter& parameter, std::string& out) {
    out = parameter.value;  // for the audit log, also if it is refused
    if (!fsm::is_storable_prefix(parameter.value)) {
        return parameter.name + " must be at most 4096 bytes.";
    }
    return std::nullopt;
}

ParameterFault parse_search(const QueryParameter& parameter, Parameters& out) {
    constexpr std::size_t words_bytes_max = 512;
    out.search = parameter.value;
    if (out.search.size() > words_bytes_max || !fsm::is_valid_utf8(out.search)) {
        return "search must be at most 512 bytes of UTF-8.";
    }
    return std::nullopt;
}

ParameterFault parse_only(const QueryParameter& parameter, Parameters& out) {
    const std::string_view text = parameter.value;
    for (std::size_t begin = 0; begin <= text.size();) {
        const std::string_view kind = text.substr(begin, text.find(',', begin) - begin);
        if (kind == "expiring") {
            out.only.expiring = true;
        } else if (kind == "leases") {
            out.only.leases = true;
        } else if (kind == "tied") {
            out.only.tied = true;
        } else {
            return must_be(parameter, "expiring, leases or tied, or several with commas between");
        }
        begin += kind.size() + 1;
    }
    return std::nullopt;
}

ParameterFault parse_lease(const QueryParameter& parameter, Parameters& out) {
    return parameter.value.empty() ? must_be(parameter, "the name of a value")
                                   : parse_name_part(parameter, out.lease);
}

ParameterFault parse_milliseconds(const QueryParameter& parameter, int& out) {
    constexpr std::int64_t ms = 1'000'000;
    const auto time_ns = parse_duration(parameter.value);
    if (!time_ns || *time_ns > timeout_ms_max * ms) {
        return must_be(parameter, "a positive duration of at most 60s, such as 2s");
    }
    out = static_cast<int>((*time_ns + ms - 1) / ms);
    return std::nullopt;
}

ParameterFault parse_wait(const QueryParameter& parameter, Parameters& out) {
    out.gives_up = parameter.value == "0s" || parameter.value == "0ms";
    if (out.gives_up) {
        out.wait_ms = 1;
        return std::nullopt;
    }
    return parse_milliseconds(parameter, out.wait_ms);
}

ParameterFault parse_ttl(const QueryParameter& parameter, Parameters& out) {
    out.ttl_ns = parse_duration(parameter.value);
    return out.ttl_ns ? std::nullopt : ParameterFault(ttl_error(parameter.value));
}

ParameterFault parse_type(const QueryParameter& parameter, Parameters& out) {
    const std::optional<fsm::ValueType> type = fsm::parse_value_type(parameter.value);
    out.marks.type = type.value_or(fsm::ValueType::unknown);
    return type ? std::nullopt : must_be(parameter, "string or other");
}

ParameterFault parse_consistency(const QueryParameter& parameter, Parameters& out) {
    constexpr auto& names = Parameters::consistency_names;
    const auto name = std::ranges::find(names, parameter.value);
    if (name == names.end()) {
        return must_be(parameter, "linearizable, local or lease");
    }
    out.read.consistency = static_cast<Consistency>(name - names.begin());
    return std::nullopt;
}

ParameterFault parse_limit(const QueryParameter& parameter, Parameters& out) {
    std::uint64_t number = 0;
    if (auto error = parse_number(parameter, number)) {
        return error;
    }
    out.limit = number;
    return number != 0 && number <= list_limit_max
               ? std::nullopt
               : must_be(parameter, "a whole number from 1 to 1000");
}

ParameterFault parse_at_index(const QueryParameter& parameter, Parameters& out) {
    if (out.at) {
        return "Use only one of the parameters at and at_index.";
    }
    Moment& at = out.at.emplace();
    if (auto error = parse_number(parameter, at.index)) {
        return error;
    }
    return at.index != 0 ? std::nullopt : must_be(parameter, "the index of the list's first page");
}

// A plus in a query that isn't encoded may have become a space.
ParameterFault parse_past(const QueryParameter& parameter, std::optional<Moment>& out) {
    std::string text = parameter.value;
    if (text.size() > 20 && text[text.size() - 6] == ' ') {
        text[text.size() - 6] = '+';
    }
    out = parse_moment(text, system_clock().utc_ns());
    return out ? std::nullopt
               : must_be(
                     parameter,
                     "an index, a time such as 2026-01-02T15:04:05Z, or a duration such as 10m");
}

ParameterFault parse_at(const QueryParameter& parameter, Parameters& out) {
    out.has_at = true;
    return out.at ? "Use only one of the parameters at and at_index."
                  : parse_past(parameter, out.at);
}

ParameterFault parse_by(const QueryParameter& parameter, Parameters& out) {
    out.by = parameter.value;
    return out.by.empty() || out.by.size() > fsm::token_name_bytes_max
               ? must_be(parameter, "the name of a token")
               : std::nullopt;
}

ParameterFault parse_delimiter(const QueryParameter& parameter, Parameters& out) {
    const std::string& text = parameter.value;
    if (text.size() != 1 || text[0] <= ' ' || text[0] >= '\x7f') {
        return must_be(parameter, "one visible ASCII character, such as /");
    }
    out.delimiter = text[0];
    return std::nullopt;
}

ParameterFault parse_cursor(const QueryParameter& parameter, Parameters& out) {
    out.cursor = fsm::Cursor::parse(parameter.value);
    const bool is_of_stream = parameter.name == "cursor";
    return out.cursor ? std::nullopt
                      : must_be(parameter, is_of_stream ? "the cursor of a stream message"
                                                        : "the \"next\" of the page before");
}

ParameterFault parse_stream_consistency(const QueryParameter& parameter, Parameters& out) {
    out.stream.is_local = parameter.value == "local";
    return out.stream.is_local || parameter.value == "linearizable"
               ? std::nullopt
               : must_be(parameter, "linearizable or local");
}

ParameterFault parse_heartbeat(const QueryParameter& parameter, Parameters& out) {
    const auto time_ns = parse_duration(parameter.value);
    if (!time_ns || *time_ns < 250 * ns_per_ms || *time_ns > 9000 * ns_per_ms) {
        return must_be(parameter, "a duration from 250ms to 9s");
    }
    out.stream.heartbeat_ms = static_cast<int>(*time_ns / ns_per_ms);
    return std::nullopt;
}

ParameterFault parse_founding_id(const QueryParameter& parameter, Parameters& out) {
    const std::string& text = parameter.value;
    const char* const end = text.data() + text.size();
    const auto parsed = std::from_chars(text.data(), end, out.stream.cluster.emplace(), 16);
    return text == "0" || (text.size() == 16 && parsed.ptr == end)
               ? std::nullopt
               : must_be(parameter,
                         "the 16 hexadecimal digits of a stream message or a poll, or 0");
}

struct KnownParameter {
    std::string_view name;
    std::uint64_t input;
    ParameterFault (*parse)(const QueryParameter& parameter, Parameters& out);
};

constexpr KnownParameter known_parameters[] = {
    {"timeout", Input::timeout,
     [](const auto& given, auto& out) { return parse_milliseconds(given, out.timeout_ms); }},
    {"consistency", Input::consistency, parse_consistency},
    {"min_index", Input::min_index,
     [](const auto& given, auto& out) { return parse_number(given, out.read.min_index); }},
    {"ttl", Input::ttl, parse_ttl},
    {"keep_expiry", Input::keep_expiry,
     [](const auto& given, auto& out) { return parse_flag(given, out.keep_expiry); }},
    {"lock", Input::marks,
     [](const auto& given, auto& out) { return parse_flag(given, out.marks.is_lock.emplace()); }},
    {"type", Input::marks, parse_type},
    {"details", Input::details,
     [](const auto& given, auto& out) { return parse_flag(given, out.details); }},
    {"name", Input::name,
     [](const auto& given, auto& out) { return parse_name_part(given, out.name.emplace()); }},
    {"prefix", Input::prefix_text,
     [](const auto& given, auto& out) { return parse_name_part(given, out.prefix); }},
    {"prefix", Input::prefix_flag,
     [](const auto& given, auto& out) { return parse_flag(given, out.is_prefix); }},
    {"force", Input::force,
     [](const auto& given, auto& out) { return parse_flag(given, out.force); }},
    {"offset", Input::offset,
     [](const auto& given, auto& out) { return parse_number(given, out.offset); }},
    {"delimiter", Input::delimiter, parse_delimiter},
    {"search", Input::search, parse_search},
    {"search_values", Input::search,
     [](const auto& given, auto& out) { return parse_flag(given, out.searches_values); }},
    {"only", Input::selection, parse_only},
    {"lease", Input::selection, parse_lease},
    {"limit", Input::limit, parse_limit},
    {"after", Input::after_name | Input::only_after_name,
     [](const auto& given, auto& out) { return parse_name_part(given, out.after); }},
    {"after", Input::after_index,
     [](const auto& given, auto& out) { return parse_number(given, out.known_index.emplace()); }},
    {"after_index", Input::after_name,
     [](const auto& given, auto& out) { return parse_number(given, out.known_index.emplace()); }},
    {"wait", Input::wait, parse_wait},
    {"keys_only", Input::keys_only,
     [](const auto& given, auto& out) { return parse_flag(given, out.keys_only); }},
    {"at_index", Input::at_index, parse_at_index},
    {"at", Input::at, parse_at},
    {"since", Input::changes,
     [](const auto& given, auto& out) { return parse_past(given, out.since); }},
    {"until", Input::changes,
     [](const auto& given, auto& out) { return parse_past(given, out.until); }},
    {"by", Input::changes, parse_by},
    {"after", Input::after_cursor, parse_cursor},
    {"cursor", Input::cursor, parse_cursor},
    {"consistency", Input::stream_parameters, parse_stream_consistency},
    {"heartbeat", Input::stream_parameters, parse_heartbeat},
    {"cluster", Input::stream_parameters | Input::after_name, parse_founding_id},
    {"flagConfigEtag", Input::flag_config, [](const auto&, auto&) { return ParameterFault(); }},
    {"flagConfigLastModified", Input::flag_config,
     [](const auto&, auto&) { return ParameterFault(); }},
    {"comment", Input::comment,
     [](const auto& given, auto& out) {
         out.comment = given.value;
         return ParameterFault();
     }},
    {"names", Input::metric_names,
     [](const auto& given, auto& out) {
         out.metric_names = given.value;
         return ParameterFault();
     }},
};

// How to send what a client probably means by a parameter that the route doesn't support.
struct ParameterAdvice {
    std::string_view names;  // with spaces around each
    std::uint64_t inputs;    // the route has all of these
    const char* text;
};

constexpr std::uint64_t put_inputs = Input::idempotency_key | Input::if_none_match;

// The first one that matches counts.
constexpr ParameterAdvice parameter_advice[] = {
    {" prev_index prevIndex cas ", Input::if_match, " Send the index in the header If-Match."},
    {" comment ttl ", Input::only_json | Input::idempotency_key | Input::if_match,
     " Send it in the body."},
    {" comment ", Input::only_json | Input::idempotency_key, " Send it in the body."},
    {" value ", put_inputs, " Send it in the body."},
    {" lease keep_expiry lock type ", put_inputs,
     " Send it in the JSON body of PUT /v1/values/NAME."},
    {" create ", put_inputs, " Send the header If-None-Match: * instead."},
    {" wait ", Input::idempotency_key, " Only a PUT that creates a value can wait for its name."},
    {" prefix recursive recurse ", Input::if_match,
     " Requests for a prefix go to /v1/values?prefix=PREFIX."},
    {" watch stream follow ", Input::after_index | Input::wait,
     " To follow the value, use GET /v1/watch/NAME. To wait for one change, add ?after=INDEX."},
    {" watch stream follow ", Input::after_name,
     " To follow the values, use GET /v1/watch?prefix=PREFIX. To wait for one change, add "
     "after_index=INDEX."},
    {" name key ", Input::cursor | Input::prefix_text,
     " To follow one value, add its name to the path, as in /v1/watch/NAME."},
    {" name key ", Input::prefix_text, " For one value, use /v1/values/NAME."},
    {" recursive recurse ", Input::prefix_flag, " Use prefix=true."},
    {" after since index ", Input::cursor, " To resume after an index, send it as cursor=INDEX."},
};

const char* advice_for(std::string_view name, std::uint64_t inputs) {
    const std::string word = " " + std::string(name) + " ";
    const auto* const advice = std::ranges::find_if(parameter_advice, [&](const auto& row) {
        return (inputs & row.inputs) == row.inputs && row.names.contains(word);
    });
    return advice == std::end(parameter_advice) ? "" : advice->text;
}

}  // namespace

std::optional<std::string> parse_parameter(const QueryParameter& given, std::uint64_t inputs,
                                           Parameters& parameters) {
    const auto* const known = std::ranges::find_if(known_parameters, [&](const auto& row) {
        return row.name == given.name && (row.input & inputs) != 0;
    });
    if (known == std::end(known_parameters)) {
        parameters.has_unknown = true;
        return "The query parameter " + shown(given.name) + " is not supported here." +
               advice_for(given.name, inputs);
    }
    return known->parse(given, parameters);
}

std::optional<std::string> parse_parameters(std::string_view query, std::uint64_t inputs,
                                            Parameters& parameters) {
    if (query.empty()) {
        return std::nullopt;
    }
    std::vector<QueryParameter> all;
    std::string error;
    if (!parse_query(query, all, error)) {
        return error;
    }
    // The connection has read it: every route has it.
    std::erase_if(all, [](const QueryParameter& given) { return given.name == "store"; });
    for (const auto& given : all) {
        if (auto refusal = parse_parameter(given, inputs, parameters)) {
            return refusal;
        }
    }
    if (parameters.read.consistency == Consistency::lease && (inputs & Input::lease) == 0) {
        return "consistency=lease is only supported for reading and listing values.";
    }
    if (!parameters.search.empty() && (parameters.delimiter != 0 || parameters.at)) {
        return "search can't be used with delimiter, at or at_index.";
    }
    const int selections = int{parameters.only.any()} + int{!parameters.lease.empty()};
    if (selections + int{parameters.delimiter != 0 || parameters.at} > 1) {
        return "only and lease can't be used with each other, or with delimiter, at or at_index.";
    }
    const bool is_list = (inputs & Input::after_name) != 0;
    if (parameters.at && parameters.known_index) {
        return is_list ? "at and at_index can't be used with after_index: the past doesn't change."
                       : "at can't be used with after: the past doesn't change.";
    }
    const bool is_write = (inputs & Input::idempotency_key) != 0;
    if (parameters.gives_up && !is_write) {
        return "wait must be a positive duration of at most 60s, such as 2s.";
    }
    if (parameters.wait_ms != 0 && !parameters.known_index && !is_write) {
        return is_list ? "wait requires after_index: the index of the list that you have, or 0."
                       : "wait requires after: the index that you know, or 0 if the value doesn't "
                         "exist.";
    }
    return std::nullopt;
}

}  // namespace cairn::server
