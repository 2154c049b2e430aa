// Access tokens as clients send them, in `Authorization: Bearer TOKEN`.
//
// Any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "server/base/parse_result.h"

namespace cairn::server {

// "cairn_" and 43 random characters. Can block until the system has enough entropy.
std::string make_token();

// The token that a user's password is exchanged for. `key` is what bcrypt has made of the password.
std::string make_password_token(std::string_view key);
// Whether make_password_token() could have returned it.
bool is_password_token_text(std::string_view text);
// Whether it has the form of a token of etcd: a simple one, or a JWT.
bool is_etcd_token_text(std::string_view text);

// The SHA-256 digest, 32 bytes. Only this is stored.
std::string token_hash(std::string_view token);

// Whether it can be a token: 32 to 255 characters from [A-Za-z0-9._~-]. Operators may choose their
// own.
bool is_token_text(std::string_view text);

constexpr std::size_t jwt_bytes_max = 15'000;
// Whether it has the form of a JWT: three base64url parts that start with "eyJ". The signature may
// be empty and the size is not checked, so that the caller can name those faults.
bool is_jwt_text(std::string_view text);

// A token as editors and shells leave it: with white space around it, a byte order mark, or in
// UTF-16. The error doesn't show the text.
ParseResult<std::string> parse_token(std::string_view text);

// The token in a file that only its owner and group may read. Spaces and line ends around it are
// ignored. The error names the file, never its content. Blocks on the file.
ParseResult<std::string> read_token_file(const std::string& path);

// For clients: like the two above, but these also accept a JWT. A file with a JWT may be readable
// by all, as Kubernetes projects it.
ParseResult<std::string> parse_token_or_jwt(std::string_view text);
ParseResult<std::string> read_token_or_jwt_file(const std::string& path);

}  // namespace cairn::server
