// Reads and writes the users in a snapshot of etcd (etcd_snapshot.h). They are in three buckets:
//
//     auth        "authEnabled" -> one byte, 1 or 0; "authRevision" -> 8 bytes, big-endian
//     authRoles   name -> authpb.Role
//     authUsers   name -> authpb.User
//
// Any thread; blocks.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/access/users.h"
#include "server/tools/bolt_file.h"

namespace cairn::server {

struct EtcdUsers {
    fsm::UserTable table;
    std::vector<std::string> user_names;  // the names of all users, even after a fault
    // Describes the first record that Cairn can't store, and how to fix it. If it is set, `table`
    // is incomplete.
    std::optional<std::string> fault;

    bool empty() const { return user_names.empty() && table.empty() && !fault; }
};

// Fails only if the file is damaged. The result depends only on the file.
Expected<> read_etcd_users(BoltReader& database, EtcdUsers& users);
// Writes the three buckets.
void write_etcd_users(const fsm::UserTable& users, BoltWriter& database);

// Returns the warning that etcd's users are left out. `names` is empty if they are unknown.
std::string lost_users_warning(std::vector<std::string> names, std::string_view why);

}  // namespace cairn::server
