// Rewrites changes for the continuous backup of an older client, which replays them on a full
// backup of its own version (fsm/snapshot/snapshot_downgrade.h). For any thread.
#pragma once

#include "cairn/server/v1/history.pb.h"
#include "fsm/access/tokens.h"

namespace cairn::history {

// `version` is at least fsm::stores_version, and `tokens` are the store's current ones.
//
// The part is cut before the first entry that this version can't express. Returns false if that
// leaves nothing: the client can get past that entry only with a new full backup.
// With `keeps_users`, the commands for users stay, although they need a later version. The same
// goes for comments, which are otherwise left out.
[[nodiscard]] bool downgrade_part(fsm::Version version, const fsm::TokenTable& tokens,
                                  server::v1::HistoryPart& part, bool keeps_users = false,
                                  bool keeps_comments = false);

}  // namespace cairn::history
