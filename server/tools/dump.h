// Shows the log or the newest snapshots in a data directory that no node uses.
//
// On one thread, any. Changes nothing. Shows the log as it is on disk, with entries that were
// replaced later, and the readable parts of a damaged log. It reads one segment at a time, but a
// snapshot's state as a whole. verify.h checks whether everything is intact and fits together.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

#include "fsm/access/tokens.h"
#include "raft/core/configuration.h"
#include "raft/core/types.h"
#include "raft/disk/file_system.h"
#include "raft/disk/wal_reader.h"
#include "server/base/expected.h"

namespace cairn::server {

struct DumpOptions {
    std::string data_dir = "./cairn-data";
    // If either is set, only entries are shown, those from..to.
    raft::Index from = 0;
    raft::Index to = std::numeric_limits<raft::Index>::max();
    std::uint64_t limit = std::numeric_limits<std::uint64_t>::max();  // records or values
    bool snapshot = false;                                            // instead of the log
    bool values = false;                                              // also their first bytes
    bool json = false;                                                // one object per line
};

// Calls `print` with one line, with its end, for each thing shown. Returns whether everything could
// be read; if not, the lines say what is damaged. Fails if this isn't a data directory.
Expected<bool> dump_data_directory(raft::FileSystem& files, const DumpOptions& options,
                                   const std::function<void(const std::string&)>& print);

// A record of the log. The hashes of access tokens are never there. Names and idempotency keys are
// always there, the first bytes of a value, which may be secret, only with `with_values`.
nlohmann::ordered_json describe_record(const raft::WalRecord& record, bool with_values);

// Adds `key`, or `key`_base64 if the text isn't UTF-8.
void describe_text(const std::string& key, std::string_view text, nlohmann::ordered_json& json);
// Without its hash.
void describe_token(const fsm::Token& token, nlohmann::ordered_json& json);
nlohmann::ordered_json describe_configuration(const raft::Configuration& configuration);

// Adds "value_bytes" and, with `with_values`, "value" or "value_base64" (if it isn't UTF-8), and
// "value_cut" if that is only the beginning.
void describe_value(std::string_view bytes, bool with_values, nlohmann::ordered_json& json);

// An object in one line, without characters that a terminal acts on: for people, as in
// `entry, index 7, name "a/b"`, and as JSON in ASCII.
std::string plain_text(const nlohmann::ordered_json& json);
std::string json_text(const nlohmann::ordered_json& json);

// Runs the command on the main thread, and returns an exit status; see tool_output.h.
Expected<int> run_dump(const DumpOptions& options);

}  // namespace cairn::server
