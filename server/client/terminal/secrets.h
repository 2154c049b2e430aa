// Guesses which values, and which parts of values, should stay out of a diff. This is no access
// control. The rules are those of the dashboard's secrets.ts, and tests/browser/secrets.json has
// the examples for both. Pure functions, for any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::client {

struct SecretRange {
    std::size_t begin = 0;
    std::size_t end = 0;
};

struct SecretText {
    std::string_view text;
    std::vector<SecretRange> ranges;  // in any order; they may overlap
};

// Whether a name such as DB_PASSWORD or tls/key promises a secret.
bool is_secret_name(std::string_view name);

// Whether the whole value is hidden. A flag such as flags/reset-password is no secret.
bool is_secret(std::string_view name, std::string_view bytes);

// Finds the passwords in URLs, connection strings, JSON, YAML and XML, and well-known forms of keys
// and tokens, in linear time.
std::vector<SecretRange> find_passwords(std::string_view text);

// Returns the whole value if its name promises a secret, or else its passwords.
std::vector<SecretRange> find_secrets(std::string_view name, std::string_view bytes);

// Returns the value with a mask for each secret.
std::string masked_value(std::string_view name, std::string_view bytes);

// Returns a line_diff() with a mask for each secret, which says if the secret has changed.
std::string masked_diff(const SecretText& before, const SecretText& after);
// The same for two versions of the value `name`.
std::string value_diff(std::string_view name, std::string_view before, std::string_view after);

}  // namespace cairn::client
