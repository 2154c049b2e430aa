// The requests about the names of client certificates; see call.h.
#pragma once

#include <cstdint>
#include <string>

#include "server/client/api/call.h"

namespace cairn::client {

struct CertificateList {
    Json certificates;
    Json unknown_stores;
    std::uint64_t unnamed_count = 0;

    bool read(const Json& json);
};

struct ListCertificates {
    using Result = CertificateList;
    static constexpr Repeat repeat = Repeat::harmless;

    static server::HttpQuestion http() { return {.target = "/v1/certificates"}; }
};

struct ChangedCertificate {
    std::string name;

    bool read(const Json& json);
};

// Reserves or releases a name.
struct ChangeCertificate {
    using Result = ChangedCertificate;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::string name;
    bool releases = false;

    server::HttpQuestion http() const;
};

}  // namespace cairn::client
