// Requests for values and their history, for call(). Plain values, any thread.
//
// Moments, durations and conditions are text as the API takes it, and empty if there is none. Lists
// stay JSON, so that members which a newer node adds reach the user. A view must outlive the call.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/marks.h"
#include "server/client/api/call.h"
#include "server/client/api/encoding.h"
#include "server/client/api/stopwatch.h"

namespace cairn::client {

struct StoredValue {
    std::string bytes;
    std::uint64_t index = 0;
    std::string lease;  // empty: none
    bool expires = false;
    bool is_lock = false;
    fsm::ValueType type = fsm::ValueType::unknown;
};

// Reads the recorded type of a value, also in a change or an entry of a plan.
fsm::ValueType value_type_of(const Json& value);

// Reads a value from a response. Returns none if the response lacks its bytes.
std::optional<StoredValue> stored_value_of(const Json& value);

struct FoundValue {
    StoredValue value;
    std::optional<std::int64_t> expire_ns;  // UTC

    bool read(const Json& json);
};

struct GetValue {
    using Result = FoundValue;
    static constexpr Repeat repeat = Repeat::harmless;
    std::string name;
    Consistency consistency = {};
    std::string at = {};
    std::string after_index = {};  // waits up to `wait` for another index than this
    std::chrono::milliseconds wait{0};
    bool with_details = false;

    server::HttpQuestion http() const;
};

// The body of the response is the value.
struct GetBytes {
    using Result = NoResult;
    static constexpr Repeat repeat = Repeat::harmless;
    std::string name;
    Consistency consistency = {};
    std::string at = {};

    server::HttpQuestion http() const;
};

struct WrittenValue {
    std::string name;
    std::uint64_t index = 0;  // after a deletion, that of the deleted value
    StoredValue previous;     // only a deletion and a put with a condition return it

    bool read(const Json& json);
};

struct PutValue {
    using Result = WrittenValue;
    static constexpr Repeat repeat = Repeat::keyed;
    std::string name;
    std::string_view bytes = {};
    std::string ttl = {};
    bool keep_expiry = false;
    bool create = false;
    std::string if_match = {};          // "*", or an index
    std::string idempotency_key = {};   // empty: a new one
    std::chrono::milliseconds wait{0};  // for the name, with `create`
    std::string comment = {};
    bool is_setting = false;  // it is no lock, even with `create` and a TTL
    fsm::ValueType type = fsm::ValueType::unknown;
    bool gives_up = false;  // instead of `wait`: it ends all waits with its key

    server::HttpQuestion http() const;
};

struct RenewValue {
    using Result = NoResult;
    static constexpr Repeat repeat = Repeat::harmless;
    std::string name;
    std::string ttl;
    std::uint64_t index = 0;

    server::HttpQuestion http() const;
};

// The numbers are in decimal. An empty limit is none.
struct AddToValue {
    using Result = FoundValue;
    static constexpr Repeat repeat = Repeat::keyed;
    std::string name;
    std::string by = "1";
    std::string min = {};
    std::string max = {};
    std::string ttl = {};
    std::string idempotency_key = {};
    std::string comment = {};

    server::HttpQuestion http() const;
};

struct DeleteValue {
    using Result = WrittenValue;
    static constexpr Repeat repeat = Repeat::keyed;
    std::string name;
    std::string if_match = {};
    std::string idempotency_key = {};
    std::string comment = {};

    server::HttpQuestion http() const;
};

struct CommitResult {
    std::uint64_t index = 0;
    std::uint64_t deleted = 0;  // the number of deleted values
    Json results;               // one for each operation of a transaction

    bool read(const Json& json);
};

struct DeletePrefix {
    using Result = CommitResult;
    static constexpr Repeat repeat = Repeat::keyed;
    std::string prefix;
    std::string idempotency_key = {};
    std::string comment = {};

    server::HttpQuestion http() const;
};

struct Transaction {
    using Result = CommitResult;
    static constexpr Repeat repeat = Repeat::keyed;
    std::string_view body;  // JSON
    std::string idempotency_key = {};
    std::string comment = {};

    server::HttpQuestion http() const;
};

struct ValuePage {
    Json values;
    std::vector<std::string> folders;
    std::optional<std::string> next;           // none on the last page
    std::optional<std::uint64_t> index;        // the moment that the page shows
    std::optional<std::uint64_t> other_index;  // what `at` can also mean, if it is in doubt

    bool read(Json json);
};

struct ListValues {
    using Result = ValuePage;
    static constexpr Repeat repeat = Repeat::harmless;
    std::string prefix;
    std::uint64_t limit = 0;  // 0: as many as fit into a page
    bool keys_only = false;
    bool with_details = false;
    bool by_folder = false;  // only one level
    std::string lease = {};  // only the values that are tied to it
    std::string only = {};   // kinds of values, such as "expiring,tied"
    Consistency consistency = {};
    std::string after = {};
    std::string at_index = {};  // for later pages: the index of the first
    std::string at = {};
    bool needs_index = false;  // also in a list of one page; excludes `at` and `at_index`

    server::HttpQuestion http() const;
};

struct Usage {
    std::uint64_t values = 0;
    std::uint64_t bytes = 0;
    Json all;

    bool read(const Json& json);
};

struct GetUsage {
    using Result = Usage;
    static constexpr Repeat repeat = Repeat::harmless;
    std::string prefix;
    Consistency consistency = {};

    server::HttpQuestion http() const;
};

struct VersionList {
    Json versions;  // newest first
    bool has_more = false;

    bool read(const Json& json);
};

struct ListVersions {
    using Result = VersionList;
    static constexpr Repeat repeat = Repeat::harmless;
    std::string name;
    std::uint64_t before_index = 0;  // only earlier versions; 0: all

    server::HttpQuestion http() const;
};

struct ChangePage {
    Json changes;              // newest first
    std::string next;          // empty on the last page
    Json oldest;               // null unless the page ends where the history begins
    std::uint64_t hidden = 0;  // changes of a single entry that the token can't read

    bool read(const Json& json);
};

struct ListChanges {
    using Result = ChangePage;
    static constexpr Repeat repeat = Repeat::harmless;
    std::string prefix;
    std::string since = {};
    std::string until = {};
    std::string by = {};
    std::uint64_t limit = 0;  // 0: as many as fit into a page
    bool keys_only = false;
    Consistency consistency = {};
    std::string after = {};
    std::optional<Stopwatch> age = {};  // durations count back from its start

    server::HttpQuestion http() const;
};

struct ForgetResult {
    std::uint64_t index = 0;

    bool read(const Json& json);
};

// This request needs no idempotency key, because repeating it erases nothing more.
struct Forget {
    using Result = ForgetResult;
    static constexpr Repeat repeat = Repeat::keyed;
    std::string before;
    std::optional<Stopwatch> age = {};  // a duration counts back from its start

    server::HttpQuestion http() const;
};

// For read_stream() instead of call().
struct Subscribe {
    enum class Kind : std::uint8_t { watch, events };
    Kind kind = Kind::watch;
    std::string name = {};
    bool is_prefix = false;
    std::string cursor = {};
    // The id of the cluster that gave out the cursor, or "0". If set, each message has the id.
    std::string cluster = {};

    server::HttpQuestion http() const;
};

}  // namespace cairn::client
