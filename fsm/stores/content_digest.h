// Hashes what a move must keep: the values with their revisions, leases and marks, the tokens that
// don't expire, and the users and roles. Two clusters compare their results, so the hash must not
// change between releases.
//
// For the thread that owns the state machine. The store must stay suspended between the steps.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "cairn/server/v1/command.pb.h"
#include "fsm/snapshot/snapshot_format.h"
#include "fsm/state_machine.h"

namespace cairn::fsm {

class ContentDigest {
 public:
    // Takes about a millisecond. Returns whether it needs another step.
    bool step(const StateMachine& machine) {
        constexpr std::size_t step_bytes = std::size_t{1} << 20;
        std::uint64_t bytes = 0;
        for (auto next = machine.values().upper_bound(last_name_); next != machine.values().end();
             ++next) {
            add(*next);
            bytes += next->data_bytes();
            if (bytes >= step_bytes) {
                last_name_ = next->name();
                return true;
            }
        }
        for (const Token* const token : machine.tokens()->tokens()) {
            if (token->deadline_ns == 0) {
                digest_.add(token->hash);
                digest_.add(token->certificate);
            }
            // The hash doesn't tell the rights of a token that was updated.
            if (token->deadline_ns == 0 && token->revision != 0) {
                digest_.add(std::to_string(token->revision));
            }
        }
        if (const UserTable& users = machine.tokens()->users(); !users.empty()) {
            server::v1::UserTable message;
            users.encode(message);
            digest_.add(message.SerializeAsString());
        }
        return false;
    }

    // Call it after the last step.
    std::uint64_t value() const { return digest_.value(); }

 private:
    void add(const Stored& stored) {
        digest_.add(stored.name());
        digest_.add(stored.bytes().or_empty());
        digest_.add(stored.lease().or_empty());
        digest_.add(stored.index());
        digest_.add(stored.create_index());
        digest_.add(stored.overwrites());
        digest_.add(stored.deadline_ns() == 0 ? 0U : 1U);  // each new leader restarts etcd's leases
        if (stored.marks() != Marks()) {
            digest_.add(stored.marks().bits());
        }
    }

    Digest digest_;
    std::string last_name_;
};

}  // namespace cairn::fsm
