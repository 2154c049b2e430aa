// Sorts a limited amount of etcd's keys by name. A state takes keys much faster in that order than
// in the order of their writes, and then has neighbors by name close together in memory.
//
// For one thread.
#pragma once

#include <cstddef>
#include <functional>
#include <string_view>
#include <vector>

#include "fsm/stored_values.h"
#include "server/tools/etcd_import.h"

namespace cairn::server {

class EtcdKeyBatch {
 public:
    using Visitor = std::function<Expected<>(const EtcdKey&)>;

    explicit EtcdKeyBatch(std::size_t bytes_max) : bytes_max_(bytes_max) {}

    bool has_capacity_for(const EtcdKey& key) const;
    // Copies the key. The batch must be empty, or have the capacity.
    void add(EtcdKey key);
    // Visits the keys by name, and equal names in the order of add(), until `visit` returns an
    // error. Prefetches each name in `destination`. The batch is empty afterwards.
    Expected<> drain(const fsm::StoredValues& destination, const Visitor& visit);

 private:
    std::string_view copy(std::string_view text);

    std::size_t bytes_max_;
    std::vector<EtcdKey> keys_;
    std::vector<char> bytes_;  // keys_ refers to it, so it only reallocates while empty
};

}  // namespace cairn::server
