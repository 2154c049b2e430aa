#include "server/tools/etcd_users.h"

#include <algorithm>
#include <optional>
#include <utility>

#include <boost/endian/conversion.hpp>
#include <spdlog/fmt/fmt.h>

#include "authpb/auth.pb.h"
#include "fsm/access/tokens.h"
#include "server/base/printable.h"
#include "server/base/token_text.h"

namespace cairn::server {
namespace {

Expected<> result_of_user_refusal(fsm::Refusal refusal) {
    switch (refusal) {
        case fsm::Refusal::none:
            return {};
        case fsm::Refusal::too_many_grants:
            return Error::refused(
                "has more than 1000 permissions; replace some by wider ranges in etcd");
        case fsm::Refusal::too_many_users:
            return Error::refused(
                "is beyond the limit of 10000 users and 32 MiB; delete some in etcd");
        default:
            return Error::refused(
                "has a name that isn't 1 to 256 bytes of UTF-8; replace it in etcd");
    }
}

// These two fail if Cairn can't store the record.
Expected<> add_etcd_role(std::string_view name, std::string_view bytes, fsm::UserTable& table) {
    authpb::Role message;
    std::optional<fsm::Role> role =
        message.ParseFromString(std::string(bytes)) ? fsm::decode_role(message) : std::nullopt;
    if (!role || role->name != name) {
        return Error::refused(
            "has a permission with an empty range, an unknown type or a key of more than 4096 "
            "bytes; revoke that in etcd");
    }
    return result_of_user_refusal(table.put_role(std::move(*role)));
}

Expected<> add_etcd_user(std::string_view name, std::string_view bytes, fsm::UserTable& table) {
    // Every node that restores the file must choose the same id.
    const fsm::TokenId id = fsm::token_id_of(token_hash(fmt::format("etcd user {}", bytes)));
    authpb::User message;
    std::optional<fsm::User> user =
        message.ParseFromString(std::string(bytes)) ? fsm::decode_user(message, id) : std::nullopt;
    if (!user || user->name != name || table.has_id(id)) {
        return Error::refused(
            "has no bcrypt hash with a cost of at most 14; set its password again in etcd, "
            "with a lower --bcrypt-cost");
    }
    return result_of_user_refusal(table.put_user(std::move(*user)));
}

}  // namespace

Expected<> read_etcd_users(BoltReader& database, EtcdUsers& users) {
    const auto record_fault = [&users](const char* kind, std::string_view name,
                                       const Expected<>& stored) {
        if (!users.fault && !stored) {
            users.fault = fmt::format("the {} {} {}", kind, in_quotes(name), stored.error().text);
        }
    };
    bool is_enabled = false;
    for (const std::string bucket : {"auth", "authRoles", "authUsers"}) {
        const auto visit = [&](std::string_view name, std::string_view value) {
            if (bucket == "auth") {
                is_enabled = is_enabled || (name == "authEnabled" && value == "\1");
            } else if (bucket == "authRoles") {
                record_fault("role", name, add_etcd_role(name, value, users.table));
            } else {
                users.user_names.emplace_back(name);
                record_fault("user", name, add_etcd_user(name, value, users.table));
            }
            return Expected<>();
        };
        if (database.has_bucket(bucket)) {
            RAFT_RETURN_IF_FAILED(database.read_backward(bucket, visit));
        }
    }
    users.table.set_revision(1);
    if (users.table.set_enabled(is_enabled) != fsm::Refusal::none) {
        record_fault("user", fsm::root_name,
                     Error::refused(
                         "is missing or lacks the role root, although authentication is enabled"));
    }
    return {};
}

void write_etcd_users(const fsm::UserTable& users, BoltWriter& database) {
    if (!users.empty()) {
        const auto revision =
            boost::endian::native_to_big(std::max<std::uint64_t>(users.revision(), 1));
        database.add("authEnabled", std::string(1, users.is_enabled() ? '\1' : '\0'));
        database.add("authRevision",
                     std::string(reinterpret_cast<const char*>(&revision), sizeof revision));
    }
    database.end_bucket("auth");
    users.for_each_role([&database](const auto& role) {
        authpb::Role message;
        fsm::encode_role(*role, message);
        database.add(role->name, message.SerializeAsString());
    });
    database.end_bucket("authRoles");
    users.for_each_user([&database](const auto& user) {
        authpb::User message;
        fsm::encode_user(*user, message);
        database.add(user->name, message.SerializeAsString());
    });
    database.end_bucket("authUsers");
}

std::string lost_users_warning(std::vector<std::string> names, std::string_view why) {
    constexpr std::size_t names_max = 50;
    std::ranges::sort(names);
    std::string list = names.empty() ? "see etcdctl user list" : "";
    for (std::size_t i = 0; i < std::min(names.size(), names_max); ++i) {
        list += (i == 0 ? "" : ", ") + in_quotes(names[i]);
    }
    return fmt::format(
        "etcd's users and their roles are left out ({}): {}{}. Add the users again with "
        "etcdctl, or use cairn token create. Until a cluster has users, tokens or "
        "--admin-token-file, it serves everybody",
        why, list,
        names.size() > names_max ? fmt::format(" and {} more", names.size() - names_max) : "");
}

}  // namespace cairn::server
