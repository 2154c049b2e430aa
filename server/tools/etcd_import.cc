#include "server/tools/etcd_import.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/command.h"
#include "fsm/state_editor.h"
#include "fsm/text.h"
#include "fsm/values/name_range.h"
#include "fsm/write_engine.h"
#include "mvccpb/kv.pb.h"

namespace cairn::server {

bool has_possible_revisions(const mvccpb::KeyValue& key, fsm::Index revision) {
    return key.create_revision() > 0 && key.create_revision() <= key.mod_revision() &&
           std::cmp_less_equal(key.mod_revision(), revision) && key.version() >= 1;
}

Expected<> EtcdImport::begin(std::int64_t revision) {
    constexpr std::int64_t log_time_ns = 1;
    // Indexes have to fit into a number in JSON.
    if (revision <= 0 || revision >= std::int64_t{1} << 52U) {
        return Error::damaged(fmt::format("Cairn can't continue from revision {}", revision));
    }
    std::string command;
    fsm::encode_version(fsm::etcd_version, command);
    std::vector<fsm::Event> none;
    machine.apply(static_cast<fsm::Index>(revision), log_time_ns, command, none);
    fsm::StateEditor(machine).forget_history();
    return {};
}

bool EtcdImport::has_lease(fsm::LeaseId id) const {
    return machine.values().find(fsm::lease_name(id)) != nullptr;
}

void EtcdImport::add_lease(fsm::LeaseId id, std::int64_t granted_ttl_s) {
    if (!has_lease(id)) {
        fsm::StateEditor(machine).inherit(
            fsm::lease_name(id),
            {fsm::Bytes(std::to_string(granted_ttl_s)), machine.applied_index(),
             machine.time_ns() + fsm::lease_ttl_ns(granted_ttl_s)});
        ++leases;
    }
}

Expected<> EtcdImport::add_key(const mvccpb::KeyValue& found) {
    constexpr std::size_t shown_bytes_max = 100;
    const auto refuse = [&](std::string_view why) {
        return Error::refused(
            fmt::format("the key \"{}\" {}", found.key().substr(0, shown_bytes_max), why));
    };
    if (!fsm::is_storable_name(found.key()) || fsm::is_reserved(found.key())) {
        return refuse("has more than 4096 bytes, or starts with .etcd-leases/; delete it first");
    }
    if (found.value().size() > fsm::value_bytes_max) {
        return refuse("has a value of more than 64 MiB; delete it first");
    }
    if (!has_possible_revisions(found, machine.applied_index())) {
        return refuse("has impossible revisions");
    }
    fsm::Value value{fsm::Bytes(found.value()), static_cast<fsm::Index>(found.mod_revision())};
    if (found.create_revision() < found.mod_revision()) {
        value.first_index = static_cast<fsm::Index>(found.create_revision());
        // `etcdctl migrate` gives every key version 1, which in Cairn means that it is unchanged.
        value.overwrites =
            static_cast<std::uint64_t>(std::max<std::int64_t>(found.version() - 1, 1));
        keys_with_raised_version += found.version() == 1 ? 1 : 0;
    }
    if (found.lease() != 0) {
        value.lease = fsm::Bytes(fsm::lease_name(found.lease()));
        if (machine.leases().tied_count(*value.lease) == fsm::tied_values_max_of(*value.lease)) {
            return refuse("has a lease with more than 1000000 keys, which is the limit in Cairn");
        }
    }
    fsm::StateEditor(machine).inherit(found.key(), std::move(value));
    ++keys;
    return {};
}

}  // namespace cairn::server
