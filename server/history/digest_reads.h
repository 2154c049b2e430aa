// Lets readers skip the files of a digest (change_file.h) that have nothing for them. Each
// function moves a place that lies within the digest, and takes a fraction of a millisecond. After
// an error, the place is still valid. For the archive's thread.
#pragma once

#include "fsm/history/change_scan.h"
#include "fsm/history/past_scan.h"
#include "server/history/change_file.h"

namespace cairn::history {

IoResult<void> skip_files(ChangeFile& digest, const fsm::ChangeFilter& filter, fsm::Cursor& place);
IoResult<void> skip_files(ChangeFile& digest, fsm::EndedValues& ended);
// Goes back in time. `allowed` has the files that may match the scan's author and time.
IoResult<void> skip_files(ChangeFile& digest, SectionMask allowed, fsm::ChangeScan& scan);

}  // namespace cairn::history
