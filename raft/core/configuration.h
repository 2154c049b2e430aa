// The members of a group: voters, learners, and during joint consensus (thesis §4.3) the voters of
// the outgoing configuration. All lists are sorted and without duplicates.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "raft/core/types.h"

namespace cairn::raft {

inline constexpr std::size_t voters_max = 31;  // in each half of a configuration
inline constexpr std::size_t learners_max = 31;
inline constexpr std::size_t removed_max = 4096;       // the smallest ids are forgotten first
inline constexpr std::size_t retired_disks_max = 256;  // the oldest are forgotten first
inline constexpr std::size_t member_address_bytes_max = 512;

struct Member {
    NodeId id = 0;
    std::string address;  // host:port of its Raft
    // Identifies its data directory (raft/disk/data_directory.h); 0: not noted yet.
    std::uint64_t disk_id = 0;
    bool stays_learner = false;  // doesn't become a voter when it has caught up
    friend bool operator==(const Member&, const Member&) = default;
};

// A data directory that the group has given up. Its data never counts again.
struct RetiredDisk {
    NodeId member = 0;
    std::uint64_t disk_id = 0;
    // The member's current directory came from this one by repairs alone, so a further repair may
    // name it as the one that it replaces.
    bool is_repaired = false;
    friend bool operator==(const RetiredDisk&, const RetiredDisk&) = default;
};

struct Configuration {
    std::vector<NodeId> voters;           // the configuration, or C_new while joint
    std::vector<NodeId> outgoing_voters;  // C_old while joint, else empty
    // Receive the log. They count in no quorum, except those that are still outgoing voters.
    std::vector<NodeId> learners;
    std::vector<Member> details;  // of some or all members
    std::vector<NodeId> removed;  // former members, whose ids return only by plan_rejoin()
    // Random, and set once: it tells this group from any other that was founded with the same
    // members or from the same backup. 0: not yet.
    std::uint64_t founding_id = 0;
    // The last index that this group took over from an earlier one, whose state it continues; its
    // own log begins higher (raft/core/core_history.cc). 0: it began empty.
    Index inherited_index = 0;
    // How many nodes have rejoined the cluster. What this configuration says about an id doesn't
    // apply to a data directory that was admitted at a higher count.
    std::uint64_t rejoins = 0;
    std::vector<RetiredDisk> retired_disks = {};  // oldest first

    bool is_joint() const { return !outgoing_voters.empty(); }
    bool is_voter(NodeId id) const;
    // A voter that the current change doesn't make a learner.
    bool may_campaign(NodeId id) const;
    bool is_learner(NodeId id) const;
    bool contains(NodeId id) const;
    bool was_removed(NodeId id) const;
    // Null: there are none.
    const Member* detail(NodeId id) const;
    // Voters and learners, sorted.
    std::vector<NodeId> members() const;

    friend bool operator==(const Configuration&, const Configuration&) = default;
};

// Printable ASCII without spaces, of limited length; may be empty.
bool is_member_address(std::string_view address);

Configuration configuration_of(std::vector<NodeId> voters);

// An empty string, or what is wrong, such as having no voters.
std::string validate(const Configuration& configuration);

// The payload of a configuration entry, also used in snapshots and messages.
std::string encode_configuration(const Configuration& configuration);
// False when the bytes are not exactly one valid configuration.
bool decode_configuration(std::string_view bytes, Configuration& configuration);

// The configurations along a log. One is in force from the moment its entry is appended, committed
// or not (thesis §4.1). When the entry is truncated, the one before it is in force again.
class ConfigurationLog {
 public:
    // `base` is in force at `base_index`, where the log begins.
    ConfigurationLog(Index base_index, Configuration base);

    const Configuration& current() const { return entries_.back().configuration; }
    // The index of its entry, or of the base.
    Index current_index() const { return entries_.back().index; }
    // Grows with every change, even if an earlier configuration is in force again.
    std::uint64_t version() const { return version_; }
    // In force at `index`, which must not lie before the base.
    const Configuration& at(Index index) const;

    void append(Index index, Configuration configuration);
    // Drops the entries at `index` and above.
    void truncate_from(Index index);
    // The log begins after `index` now.
    void compact(Index index);
    // The log begins after `index`, with this configuration. Later ones stay if `keep_later`.
    void reset(Index index, Configuration configuration, bool keep_later);

 private:
    struct Entry {
        Index index = 0;
        Configuration configuration;
    };
    std::vector<Entry> entries_;  // by index; never empty
    std::uint64_t version_ = 1;
};

}  // namespace cairn::raft
