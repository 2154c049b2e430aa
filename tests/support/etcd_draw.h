// Random requests of the etcd API, on a few keys and leases, so that they often meet.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "cairn/server/v1/command.pb.h"

namespace cairn::fsm::test {

struct EtcdDraw {
    std::function<std::uint64_t(std::uint64_t)> below;  // a random number
    std::function<std::string()> value;
    // One that makes a comparison with this key, or a read of it, interesting.
    std::function<std::int64_t(const std::string&)> revision;
    std::vector<std::string> keys;
    std::vector<std::string> bounds;  // of ranges, besides the keys
    bool may_ignore_values = true;

    // Its only possible fault is a duplicate key. It has at most 6 operations.
    server::v1::EtcdCommand command() const;
    etcdserverpb::TxnRequest reading() const;
    std::int64_t lease() const;
};

}  // namespace cairn::fsm::test
