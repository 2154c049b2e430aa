// Saves the log time of all stores in the file `clock`, so that a restart doesn't return to the
// time of a store's last entry. It writes when the node stops, and more often the nearer the next
// deadline of any store is, or the shorter --history is.
//
// The file has one record with the node's uptime, summed over its restarts, and one for each store
// with its log time at some uptime. So idle stores need no writes of their own. Records are
// overwritten in place, and each is valid alone. A lost record can only make an expiry late.
//
// Owned by the node, on the Raft thread; the snapshot thread writes the file.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/node/node_context.h"

namespace cairn::server {

class ClockSaver {
 public:
    // Reads the file, which blocks, and lets the clocks of the stores resume.
    explicit ClockSaver(const NodeContext& node);

    // Call this once per heartbeat interval.
    void tick(std::int64_t steady_ns);
    // Blocks. For the end of the process, once the snapshot thread has stopped.
    void save_now();

 private:
    // The bytes in the file. Its size keeps a record within one sector.
    struct Record {
        std::uint64_t crc = 0;   // CRC32C of the rest, seeded with the disk id
        fsm::StoreId store = 0;  // 0: the node's record, which is the first
        std::int64_t uptime_ns = 0;
        // A store's raft::ClockReading at that uptime.
        raft::Term term = 0;
        std::int64_t heard_ns = 0;
        std::int64_t now_ns = 0;
        // The node's clocks at that uptime show how long it was down. Its `now_ns` is UTC, and
        // its `heard_ns` the longest time until the next write; earlier releases leave that 0.
        std::int64_t steady_ns = 0;
        std::uint64_t boot_id = 0;
    };
    using Changes = std::map<std::size_t, Record>;  // by position in the file

    std::uint32_t crc_of(const Record& record) const;
    raft::IoResult<void> read();
    void resume_clocks();
    void update(const Replica& replica, std::int64_t steady_ns);
    std::int64_t write_interval_ns(std::int64_t steady_ns) const;
    void update_all(std::int64_t steady_ns);
    void update_node(std::int64_t steady_ns);
    raft::IoResult<void> write(const Changes& changes, std::size_t records, bool syncs) const;
    void on_written(const raft::IoResult<void>& written);

    const NodeContext& node_;
    raft::FileSystem* files_ = nullptr;  // null: nothing is saved
    std::string directory_;
    std::uint32_t crc_seed_ = 0;
    std::vector<Record> records_;  // the node's, and then in the order of StoreSet::running()
    std::uint64_t stores_version_ = 0;
    Changes changes_;
    std::multiset<std::int64_t> deadlines_;  // the earliest of each store, in steady time
    std::map<fsm::StoreId, std::multiset<std::int64_t>::iterator> deadline_of_;
    std::int64_t uptime_offset_ns_ = 0;                  // uptime minus steady time
    std::int64_t written_ns_ = node_.clock.steady_ns();  // steady, like the next one
    std::int64_t synced_ns_ = 0;
    std::int64_t changed_ns_ = written_ns_;  // steady; when a value last changed in any store
    std::uint64_t changed_bytes_ = 0;        // MemoryUse::changed_bytes then
    std::int64_t interval_ns_ = INT64_MAX;   // at most what the last write has announced
    // The first write doesn't wait for a TTL. Old records may be from before a restore, and would
    // fit once their term comes again.
    bool has_old_records_ = false;
    // Since the last sync, a store has got a new term or new entries, or its clock has jumped. That
    // can't wait for a distant deadline: a start needs the record to refuse a voter's wrong clock.
    bool is_outdated_ = false;
    bool is_writing_ = false;
    bool has_failed_ = false;
};

}  // namespace cairn::server
