// Joins a folder with its --defaults. Pure.
#pragma once

#include <vector>

#include "server/client/export/parsed_file.h"

namespace cairn::client::exporting {

// `folders` begins with the one that counts most. A value is left out if an earlier folder has its
// name, as a value or as a folder, or has a value in the place of one of its folders. With
// `are_settings`, db.host and db/host are one name. Then it throws Failure for two values that are
// one setting only for Spring or .NET, such as max-size and maxSize.
Values with_defaults(std::vector<Values> folders, bool are_settings);

}  // namespace cairn::client::exporting
