// What a request may contain, and its query parameters, parsed and checked.
//
// Pure functions for any thread; any bytes may come in. A query parameter that a route doesn't
// support is an error, because a mistyped parameter would otherwise change what a request means.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fsm/history/history.h"
#include "server/base/percent.h"
#include "server/service/stream_request.h"
#include "server/store/queries.h"

namespace cairn::server {

// Parts of a request that a route can support. One bit each.
struct Input {
    // Query parameters. Two names have several meanings.
    static constexpr std::uint64_t timeout = 1U << 0;
    static constexpr std::uint64_t consistency = 1U << 1;
    static constexpr std::uint64_t lease = 1U << 2;  // consistency=lease, too
    static constexpr std::uint64_t min_index = 1U << 3;
    static constexpr std::uint64_t ttl = 1U << 4;
    static constexpr std::uint64_t prefix_text = 1U << 5;  // prefix=TEXT, for lists
    static constexpr std::uint64_t prefix_flag = 1U << 6;  // prefix=true, for streams
    static constexpr std::uint64_t limit = 1U << 7;
    static constexpr std::uint64_t after_name = 1U << 8;   // after=NAME, after_index and cluster
    static constexpr std::uint64_t after_index = 1U << 9;  // after=INDEX, for long polls
    static constexpr std::uint64_t wait = 1U << 10;
    static constexpr std::uint64_t keys_only = 1U << 11;
    static constexpr std::uint64_t at_index = 1U << 12;  // the same as at=INDEX
    static constexpr std::uint64_t cursor = 1U << 13;

    static constexpr std::uint64_t if_match = 1U << 14;
    static constexpr std::uint64_t if_none_match = 1U << 15;
    static constexpr std::uint64_t idempotency_key = 1U << 16;
    static constexpr std::uint64_t websocket = 1U << 17;  // a stream, also without an upgrade
    static constexpr std::uint64_t body = 1U << 18;
    static constexpr std::uint64_t delimiter = 1U << 19;  // a query parameter, too
    static constexpr std::uint64_t search = 1U << 20;     // a query parameter, too
    static constexpr std::uint64_t metric_names = 1U << 21;
    static constexpr std::uint64_t stream_parameters = 1U << 22;
    static constexpr std::uint64_t keep_expiry = 1U << 23;  // a query parameter, like the next one
    static constexpr std::uint64_t details = 1U << 24;
    static constexpr std::uint64_t name = 1U << 25;  // name=NAME, instead of {name} in the path
    static constexpr std::uint64_t selection = 1U << 26;  // only=KINDS and lease=NAME, for lists
    static constexpr std::uint64_t at = 1U << 27;
    static constexpr std::uint64_t changes = 1U << 28;       // since, until and by
    static constexpr std::uint64_t after_cursor = 1U << 29;  // after=CURSOR
    static constexpr std::uint64_t force = 1U << 30;
    static constexpr std::uint64_t offset = 1U << 31;
    static constexpr std::uint64_t flag_config = 1ULL << 32;      // two of OFREP, which are ignored
    static constexpr std::uint64_t only_json = 1ULL << 33;        // other media types get 415
    static constexpr std::uint64_t only_after_name = 1ULL << 34;  // after=NAME
    static constexpr std::uint64_t comment = 1ULL << 35;
    static constexpr std::uint64_t marks = 1ULL << 36;      // lock and type
    static constexpr std::uint64_t any_query = 1ULL << 37;  // it is for the page, which reads it

    static constexpr std::uint64_t json_body = body | only_json;
    static constexpr std::uint64_t read = timeout | consistency | min_index;
    static constexpr std::uint64_t write = timeout | idempotency_key;
    static constexpr std::uint64_t value_write = write | comment;
};

struct Parameters {
    // In the order of Consistency.
    static constexpr auto consistency_names =
        std::to_array<std::string_view>({"linearizable", "lease", "local"});

    int timeout_ms = 0;  // 0: not set
    ReadOptions read;
    std::optional<std::int64_t> ttl_ns;
    bool keep_expiry = false;
    fsm::WantedMarks marks;
    bool details = false;
    bool force = false;
    std::uint64_t offset = 0;
    bool has_unknown = false;  // parsing failed at a parameter that the route doesn't have
    std::optional<std::string> name;
    std::string prefix;
    bool is_prefix = false;
    char delimiter = 0;  // 0: not set
    bool searches_values = true;
    std::string search;  // empty: not set
    fsm::Kinds only;
    std::string lease;  // empty: not set
    std::size_t limit = 100;
    std::string after;
    bool keys_only = false;
    std::optional<Moment> at;
    bool has_at = false;  // under that name
    std::optional<Moment> since;
    std::optional<Moment> until;
    std::string by;  // empty: not set
    std::optional<fsm::Cursor> cursor;
    StreamParameters stream;
    std::optional<std::uint64_t> known_index;  // set for a long poll
    int wait_ms = 0;                           // of a long poll or a create; 0: not set
    bool gives_up = false;                     // wait=0s, for which wait_ms is 1
    std::string comment;                       // empty: not set
    std::string metric_names;                  // separated by commas; empty: all
};

constexpr std::size_t list_limit_max = 1000;
constexpr int timeout_ms_max = 60'000;

// Adds the query of a route that supports `inputs` to new parameters. Returns an error message, or
// none.
std::optional<std::string> parse_parameters(std::string_view query, std::uint64_t inputs,
                                            Parameters& parameters);
// The same for one parameter that is already decoded.
std::optional<std::string> parse_parameter(const QueryParameter& given, std::uint64_t inputs,
                                           Parameters& parameters);

}  // namespace cairn::server
