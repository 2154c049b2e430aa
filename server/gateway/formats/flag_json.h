// Values as feature flags, in the JSON of OpenFeature's remote evaluation protocol (OFREP 0.3.0).
//
// Pure functions for any thread; any bytes may come in. A context holds personal data, so no error
// repeats a part of it.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace cairn::server {

struct FlagError {
    std::string_view code;  // an errorCode of OFREP
    std::string_view details;
};

using TargetingKey = std::optional<std::string>;  // empty: missing; nullopt: of the wrong type

struct FlagContext {
    TargetingKey targeting_key = "";
};

// Returns nullopt unless the body is empty or has the shape {"context":{…}}. Other attributes are
// skipped, whatever their size and content.
std::optional<FlagContext> parse_flag_context(std::string_view body);

// Appends the result of the flag whose value is `bytes`. After an error, `out` is unchanged.
std::optional<FlagError> append_flag(std::string_view key, std::string_view bytes,
                                     const FlagContext& context, std::string& out);

// `key` is nullopt for an error that concerns all flags.
void append_flag_error(std::optional<std::string_view> key, const FlagError& error,
                       std::string& out);

// Adds the members of OFREP's errors to the JSON object of one of our own, which keeps its members.
void add_flag_error(std::optional<std::string_view> key, const FlagError& error,
                    std::string& problem);

}  // namespace cairn::server
