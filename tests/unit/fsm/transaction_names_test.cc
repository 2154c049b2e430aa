#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/transaction.h"

namespace cairn::fsm {
namespace {

// The names that the transaction changes in a new cluster of this version.
std::vector<std::string> names_changed_by(const server::v1::Transaction& transaction,
                                          Version version) {
    StateMachine machine;
    std::vector<Event> events;
    std::string command;
    encode_version(version, command);
    machine.apply(1, 1, command, events);
    command.clear();
    encode_transaction(transaction, command);
    machine.apply(2, 2, command, events);
    std::vector<std::string> names;
    names.reserve(events.size());
    for (const Event& event : events) {
        names.push_back(event.name);
    }
    return names;
}

TEST_CASE("transaction: any name needs cluster version 10") {
    server::v1::Transaction transaction;
    transaction.add_operations()->mutable_put()->set_name("lease");
    server::v1::TransactionOperation::Put& put = *transaction.add_operations()->mutable_put();
    SUBCASE("a name that a path can't have") {
        set_any_name("/a", put);
    }
    SUBCASE("a name that isn't UTF-8") {
        set_any_name("\xff", put);
    }
    SUBCASE("a plain lease in the field that earlier programs ignore") {
        put.set_name("a");
        put.set_lease_bytes("lease");
    }
    CHECK(version_needed(transaction) == etcd_version);
    CHECK(names_changed_by(transaction, etcd_version - 1).empty());
    CHECK(names_changed_by(transaction, etcd_version) ==
          std::vector<std::string>{"lease", any_name(put)});
}

}  // namespace
}  // namespace cairn::fsm
