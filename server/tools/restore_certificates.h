// What a restore of a cluster does to the names of client certificates.
#pragma once

#include "server/tools/restore_source.h"

namespace cairn::server {

// The stores of a backup can end at different moments, and so disagree about the owner of a name.
// This keeps the latest owner, removes the tokens of earlier ones, and prints what it removed.
// The last administrator's token only loses its certificate.
void settle_certificate_owners(RestoreSource& source);

// Prints which users can sign in with a certificate in the restored cluster, and which can't.
void report_certificate_users(const RestoreSource& source);

}  // namespace cairn::server
