// Turns the records of one file into events, with the ended values that they omit (record.h).
//
// For the archive's thread. It lives within one read of the file, and keeps that read's views
// valid. It may read earlier files, so the archive may delete one of those as damaged.
#pragma once

#include "server/history/archive.h"

namespace cairn::history {

struct EventReader {
    // Without `needs_ended_bytes`, these may be empty. Fails with lost_source_error(), or with
    // damage_error() only if the damage is in this file.
    IoResult<fsm::Event> read(const Record& record, bool needs_ended_bytes = true) const;

    Archive& archive;
    ChangeFile& file;
    RecordIndex& index;
};

}  // namespace cairn::history
