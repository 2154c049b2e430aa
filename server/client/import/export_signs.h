// Tells a file of JSON settings from an export, also from a damaged one. For one thread.
#pragma once

#include "server/client/values/spool.h"

namespace cairn::client::importing {

// Whether the text begins like an export, or like the response that a failed export leaves behind.
bool resembles_export(const Spool& text);

}  // namespace cairn::client::importing
