// Reads a file of any format that `cairn import` and `cairn sync` take. For the main thread;
// blocks.
#pragma once

#include <string>

#include "server/cli/files/sync.h"
#include "server/documents/readers/entries.h"
#include "server/documents/readers/formats.h"
#include "server/documents/readers/profiles.h"

namespace cairn::client::importing {

// Reads `descriptor` to its end. UTF-16 with a byte order mark becomes UTF-8, and every line end
// "\n"; other bytes stay. Throws Failure, with the name that `report` has for the file, if it isn't
// text.
Spool decode_file(int descriptor, const InputReport& report);

// Returns an empty report for a file that will be stored. The path "-" is standard input.
InputReport report_for_storing(const std::string& path);

// Prints take_lines(). Throws Failure if there are errors.
void print_report(InputReport& report);

// Reads the file of `report`, or standard input. Throws Failure.
Spool read_input(const InputReport& report);

// Returns the settings of a file by name, and prints its warnings and errors. The path "-" is
// standard input. An empty `format` is detected. Throws Failure.
FileSettings read_settings_by_name(const std::string& path, const std::string& format,
                                   const Profiles& profiles);

}  // namespace cairn::client::importing
