#include "server/client/api/certificate_requests.h"

#include <utility>

#include "server/base/percent.h"

namespace cairn::client {

bool CertificateList::read(const Json& json) {
    certificates = member_of(json, "certificates");
    unknown_stores = member_of(json, "unknown_stores");
    unnamed_count = number_of(json, "unnamed");
    return certificates.is_array();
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
