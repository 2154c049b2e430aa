#include "server/client/api/certificate_requests.h"

#include <utility>

#include "server/base/percent.h"
#include "server/client/api/reason.h"

namespace cairn::client {

bool CertificateList::read(const Json& json) {
    certificates = member_of(json, "certificates");
    unknown_stores = member_of(json, "unknown_stores");
    unnamed_count = number_of(json, "unnamed");
    return certificates.is_array();
}

void ListCertificates::explain(Asked& asked) {
    if (problem_reason(asked.reply) == Reason::no_such_certificate) {
        asked.verdict.exit_status = exit_not_found;
    } else if (asked.verdict.exit_status == exit_not_found || is_unexplained_404(asked.reply)) {
        mark_too_old(asked, "list, reserve or release certificate names");
    }
}

bool ChangedCertificate::read(const Json& json) {
    name = string_of(json, "name");
    return !name.empty();
}

server::HttpQuestion ChangeCertificate::http() const {
    std::string target = "/v1/certificates/";
    server::percent_encode_path(name, target);
    return {.method = releases ? "DELETE" : "PUT", .target = std::move(target)};
}

}  // namespace cairn::client
