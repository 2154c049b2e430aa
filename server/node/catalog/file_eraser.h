// Removes what stores have forgotten from this node's snapshots, log and uploads. The history
// erases its own files.
//
// All stores share the log, so a round needs a snapshot of each store that has entries in it. One
// round serves all forgets so far, and a pause follows it, so that no tenant can keep the node
// busy. The file `erased` lists the forgets that are done. If it is missing or differs, for example
// after a crash, the node does another round.
//
// Owned by the node, on the Raft thread.
#pragma once

#include <map>
#include <string>

#include "server/node/catalog/catalog_client.h"
#include "server/node/catalog/uploads.h"

namespace cairn::server {

class FileEraser {
 public:
    // All arguments outlive it.
    FileEraser(const NodeParts& node, Uploads& uploads);

    void tick();

 private:
    using Indexes = std::map<fsm::StoreId, fsm::Index>;

    // The forgotten index of each store that has one.
    Indexes forgotten() const;
    std::string path() const { return node_.options.disk.directory->path() + "/erased"; }

    Procedure<> run();
    // These result in whether they have succeeded. They wait as long as it takes, unless that would
    // delay a later forget.
    Procedure<bool> replace_snapshots(Indexes round);
    Procedure<bool> purge_log();
    // Waits a moment. Results in whether the round goes on.
    Procedure<bool> keep_waiting();
    Procedure<> save(std::string text);

    const NodeParts& node_;
    Uploads& uploads_;

    Indexes seen_;    // forgotten() at the last tick
    Indexes erased_;  // forgotten() when the last successful round began
    bool is_due_ = false;
    bool had_closed_ = false;  // StoreSet::has_closed() at the last tick
    bool is_running_ = false;
    bool has_warned_ = false;  // in this round
    std::int64_t began_ns_ = 0;
    std::int64_t next_round_ns_ = 0;
    std::uint64_t purge_count_ = 0;
};

}  // namespace cairn::server
