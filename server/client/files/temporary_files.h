// The files that an export writes before it renames them. A crash leaves them behind, with their
// content, so `sync` never reads them and the next export deletes them.
//
// For any thread; the functions with a descriptor block.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "raft/base/descriptor.h"

namespace cairn::client {

std::string new_temporary_name();
bool is_temporary_name(std::string_view file_name);

// Protects an open file from the remove_abandoned_files() of another export, until it is closed.
void mark_in_use(int descriptor);

// Deletes the temporary files in `folder` that no export has open, unless `is_value` returns true
// for the file's name. It skips what this user may not read or delete.
void remove_abandoned_files(const Descriptor& folder,
                            const std::function<bool(const char*)>& is_value);

}  // namespace cairn::client
