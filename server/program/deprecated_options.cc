#include "server/program/deprecated_options.h"

#include <string>
#include <string_view>

#include <spdlog/spdlog.h>

#include "server/budget/charge_queue.h"
#include "server/connections/gateway_options.h"
#include "server/settings/cli_option.h"
#include "server/settings/quantities.h"

namespace cairn::server {
namespace {

struct DeprecatedOption {
    std::string_view name;
    std::uint64_t lowest;
    std::uint64_t highest;
    std::string_view successor;  // empty: none
};

constexpr std::string_view timeout_successor = "--client-timeout-ms";
constexpr std::string_view memory_successor = "--max-buffered-bytes";

constexpr DeprecatedOption deprecated_options[] = {
    {"header-timeout-ms", 100, 600'000, timeout_successor},
    {"body-timeout-ms", 100, 600'000, timeout_successor},
    {"write-timeout-ms", 100, 600'000, timeout_successor},
    {"idle-timeout-ms", 100, 86'400'000, timeout_successor},
    {"linger-timeout-ms", 100, 60'000, timeout_successor},
    {"websocket-idle-timeout-ms", 1000, 86'400'000, timeout_successor},
    {"large-body-timeout-ms", 100, 600'000, timeout_successor},
    {"min-bytes-per-second", 1, 1'000'000'000, timeout_successor},
    {"max-stream-queue-bytes", 1U << 20U, std::uint64_t{1} << 40U, memory_successor},
    {"max-large-body-bytes", 1U << 16U, std::uint64_t{1} << 40U, memory_successor},
    {"max-large-body-work-bytes", 1U << 16U, 1U << 26U, memory_successor},
    {"max-large-bodies-waiting", 1, 1'000'000, memory_successor},
    {"max-long-polls", 1, 1'000'000, "--max-connections"},
    {"max-header-bytes", 1024, 16'384, ""},
    {"max-message-bytes", 125, 1U << 26U, ""},
    {"max-socket-subscriptions", 1, 100'000, ""},
    {"max-socket-commands", 1, 10'000, ""},
};

// The name of an option has its unit.
Expected<std::uint64_t> parse_limit(const DeprecatedOption& option, std::string_view text) {
    if (option.name.ends_with("-ms")) {
        return parse_milliseconds(text, option.lowest, option.highest);
    }
    if (option.name.find("-bytes") != std::string_view::npos) {
        return parse_bounded_size(text, option.lowest, option.highest);
    }
    return whole_number(option.lowest, option.highest)(text);
}

// Returns whether the option was given, and then sets `limit` to one of `shares` of it, rounded up.
template <class Number>
bool override_limit(const ServeOptions& options, const std::string& name, Number& limit,
                    std::size_t shares = 1) {
    const auto given = options.deprecated.find(name);
    if (given != options.deprecated.end()) {
        limit = static_cast<Number>((given->second + shares - 1) / shares);
    }
    return given != options.deprecated.end();
}

}  // namespace

void add_deprecated_options(CLI::App& serve, ServeOptions& options) {
    for (const DeprecatedOption& option : deprecated_options) {
        const std::string flag = "--" + std::string(option.name);
        CLI::callback_t read = [&options, &option, flag](const CLI::results_t& texts) {
            const auto parse = [&option](std::string_view text) {
                return parse_limit(option, text);
            };
            options.deprecated[std::string(option.name)] =
                parse_or_throw(flag, parse, texts.front());
            return true;
        };
        // An option has a variable if its description names one. The empty group hides it.
        serve.add_option(flag, std::move(read), "[" + environment_name(option.name) + "]")
            ->allow_extra_args(false)
            ->group("");
    }
}

void log_deprecated_options(const ServeOptions& options) {
    for (const DeprecatedOption& option : deprecated_options) {
        if (!options.deprecated.contains(std::string(option.name))) {
            continue;
        }
        if (option.successor.empty()) {
            spdlog::warn(
                "--{} is deprecated, but still applies; it has no successor: remove it to use the "
                "built-in limit",
                option.name);
        } else {
            spdlog::warn("--{} is deprecated, but still applies; use {} instead", option.name,
                         option.successor);
        }
    }
}

void apply_deprecated_options(const ServeOptions& options, GatewayOptions& gateway) {
    override_limit(options, "header-timeout-ms", gateway.head_timeout_ms);
    override_limit(options, "body-timeout-ms", gateway.body_timeout_ms);
    override_limit(options, "write-timeout-ms", gateway.write_timeout_ms);
    override_limit(options, "idle-timeout-ms", gateway.idle_timeout_ms);
    override_limit(options, "linger-timeout-ms", gateway.linger_timeout_ms);
    override_limit(options, "websocket-idle-timeout-ms", gateway.websocket_idle_timeout_ms);
    override_limit(options, "min-bytes-per-second", gateway.bytes_per_second_min);
    override_limit(options, "max-header-bytes", gateway.gate.target_bytes_max);
    override_limit(options, "max-header-bytes", gateway.gate.fields_bytes_max);
    override_limit(options, "max-message-bytes", gateway.websocket_message_bytes_max);
    override_limit(options, "max-socket-subscriptions", gateway.multiplex.subscriptions_max);
    override_limit(options, "max-socket-commands", gateway.multiplex.commands_max);
}

void apply_deprecated_options(const ServeOptions& options, std::size_t queues,
                              ChargeQueueLimits& charges) {
    override_limit(options, "large-body-timeout-ms", charges.wait_max);
    override_limit(options, "max-large-bodies-waiting", charges.waiting_max, queues);
}

void apply_deprecated_options(const ServeOptions& options, PoolLimits& pool) {
    override_limit(options, "max-stream-queue-bytes", pool.events_bytes_max);
    override_limit(options, "max-large-body-bytes", pool.request_bytes_max);
    // The pool counts two copies of such a body, and bytes for a long poll.
    if (override_limit(options, "max-large-body-work-bytes", pool.write_bytes_max)) {
        pool.write_bytes_max *= 2;
    }
    if (override_limit(options, "max-long-polls", pool.long_poll_bytes_max)) {
        pool.long_poll_bytes_max *= long_poll_charge_bytes;
    }
}

}  // namespace cairn::server
