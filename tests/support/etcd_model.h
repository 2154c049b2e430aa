// A model of the etcd API's semantics that shares no code with the state machine: a map, and a list
// of all its changes. Each request works on a copy of the map.
//
// It predicts what etcd's commands and reads do. Of all other entries it is told the events, and
// counts versions and revisions itself. It knows neither tokens nor limits.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "fsm/etcd/txn_reader.h"
#include "fsm/types.h"

namespace cairn::fsm::test {

struct ModelKey {
    std::string bytes;
    Index create = 0;
    Index mod = 0;
    std::uint64_t version = 0;
    std::string lease = {};        // a name
    std::int64_t deadline_ns = 0;  // only known for numbered leases
};

struct ModelChange {
    Index index = 0;
    std::string name;
    std::optional<ModelKey> before;
    std::optional<ModelKey> after;
    bool keeps_expiry = false;
};

struct EtcdOutcome {
    server::v1::EtcdOutput output;
    Index revision = 0;
    Index compact_index = 0;
    std::vector<ModelChange> changes = {};
    std::string renewed = {};  // the name of a lease
    std::int64_t renewed_until_ns = 0;
};

class EtcdModel {
 public:
    using Keys = std::map<std::string, ModelKey>;  // with the numbered leases

    // Of the next entry. Changes nothing: the command can still fail for lack of a right or room.
    EtcdOutcome predict(const server::v1::EtcdCommand& command, Index index,
                        std::int64_t stamp_ns) const;
    void take(const EtcdOutcome& outcome, Index index);
    void set_deadline(const std::string& lease, std::int64_t deadline_ns) {
        keys_.at(lease).deadline_ns = deadline_ns;
    }
    // This entry is a revision although it changes no key: a store continues there.
    void add_revision(Index index) { empty_revisions_.insert(index); }
    // For any other entry. `version` is the cluster's after it.
    std::vector<ModelChange> follow(std::span<const Event> events, Index index, Version version);

    // The answer to a transaction that only reads, after entry `index`. It has no headers.
    server::v1::EtcdOutput read(const etcdserverpb::TxnRequest& txn, Index index) const;

    const Keys& keys() const { return keys_; }
    Keys keys_at(Index index) const;
    Index revision_at(Index index) const;
    Index compact_index_at(Index index) const;

 private:
    void add(const ModelChange& change);

    Keys keys_;
    std::vector<ModelChange> changes_;
    Index raised_at_ = 0;  // to the first version with revisions
    std::set<Index> empty_revisions_ = {0};
    std::map<Index, Index> compact_indexes_ = {{0, 0}};
};

std::string name_of_lease(std::int64_t id);
bool is_in_range(const std::string& name, const std::string& key, const std::string& range_end);

// The same lines for the model and for the state machine.
std::vector<std::string> change_texts(std::span<const ModelChange> changes);
std::vector<std::string> change_texts(std::span<const Event> events);
// In the form of EtcdModel::read().
server::v1::EtcdOutput output_of(const etcdserverpb::TxnRequest& txn, TxnReading reading);

}  // namespace cairn::fsm::test
