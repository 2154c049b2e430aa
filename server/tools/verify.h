// Checks a data directory that no node uses: is everything in it what a node wrote, and does it fit
// together?
//
// On one thread, any. Reads everything and changes nothing. It needs as much memory as a node after
// its start: the log and the state. The caller makes sure that no node uses the directory
// (lock_for_reading() in directory_lock.h).
//
// Damage is everything that keeps a node or a store from starting, and what a node doesn't check:
// older snapshots, terms and timestamps that go back, a second vote in a term. What a crash can
// leave behind isn't damage. Only the last write of the newest segment is uncertain: if it is
// damaged, it looks the same as one that a crash has cut short.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include <nlohmann/json.hpp>

#include "fsm/state_machine.h"
#include "raft/core/configuration.h"
#include "raft/core/types.h"
#include "raft/disk/file_system.h"
#include "server/backup/full_backup.h"
#include "server/base/expected.h"

namespace cairn::server {

struct VerifiedStore {
    raft::HardState hard_state;
    bool fits = false;

    // If "fits": what a node would start with, the end of the log included, which may not be
    // committed.
    fsm::StateMachine state;
    raft::LogPosition last;  // the end of the log, or of the snapshot if no entry follows
    raft::Configuration configuration;  // in force there; empty if neither log nor snapshot has one
};

// The default store, and the rest.
struct VerifyResult : VerifiedStore {
    // What `cairn verify --json` prints. "sound" is false if there is damage; "fits" says whether
    // log and newest snapshot could be compared and the log applied. "stores" is there only if
    // there are others. Damage that concerns only one of them has "store".
    nlohmann::ordered_json report;
    std::map<fsm::StoreId, VerifiedStore> stores;

    bool is_sound() const { return report["sound"] == true; }
    // For one of `stores`. A store that a node has opened is empty until its first snapshot
    // arrives.
    bool has_data_of(fsm::StoreId id) const {
        const auto found = stores.find(id);
        return found != stores.end() && found->second.fits &&
               found->second.state.tokens()->is_of_store();
    }
};

// Fails if this isn't a data directory, or if it is from a later release.
Expected<VerifyResult> verify_data_directory(raft::FileSystem& files, const std::string& directory);

// Reads the history of each store in the report, and adds "history_files" and "warnings". A damaged
// file is only a warning, because the values don't depend on it.
void verify_history(raft::FileSystem& files, const std::string& directory,
                    nlohmann::ordered_json& report);

// The report for people: a line for each part and each problem, and a summary.
std::string verify_text(const nlohmann::ordered_json& report);
// The line for one entry of "damage".
std::string damage_line(const nlohmann::ordered_json& damage);

nlohmann::ordered_json describe_limits(const fsm::Limits& limits);
// Adds "values", "data_bytes" and, from cluster version 8 on, "limits".
void describe_usage(const fsm::StateMachine& state, nlohmann::ordered_json& json);
// As `cairn token list` shows them: without their sessions and sign-ins.
std::ptrdiff_t count_access_tokens(const fsm::StateMachine& state);

// Looks only at the names in it.
Expected<> require_data_directory(raft::FileSystem& files, const std::string& directory);

}  // namespace cairn::server
