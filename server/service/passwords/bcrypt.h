// bcrypt, from the system's libxcrypt. That library is loaded on first use, so a node without users
// doesn't need it.
//
// For any thread. A hash of cost 10 takes about 85 ms.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server {

constexpr std::size_t password_bytes_max = 72;  // bcrypt ignores the rest
constexpr int bcrypt_default_cost = 10;         // as in etcd

// These two return none if the system has no library with bcrypt.

// Returns a new random salt, in the form that bcrypt() takes.
std::optional<std::string> bcrypt_salt(int cost);
// `salt` is a valid salt or a whole hash (fsm/access/users.h). The password has no NUL.
std::optional<std::string> bcrypt(std::string_view password, const std::string& salt);

// Takes a valid salt or hash.
int bcrypt_cost_of(std::string_view salt);

}  // namespace cairn::server
