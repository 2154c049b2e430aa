// The calls about the common names of client certificates and their owners; see call.h. They are
// for the cluster's administrators.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "server/service/call.h"

namespace cairn::server {

struct CertificateName {
    enum class Owner : std::uint8_t { token, user, nobody };  // nobody: it is reserved for tokens

    std::string name;
    Owner owner = Owner::nobody;
    std::string store = {};  // of the owner
    std::string token_name = {};
    fsm::TokenId token_id = 0;
    bool excludes_user = false;  // `default` has a user with this name, who doesn't own it
};

struct CertificateOwners {
    std::vector<CertificateName> names;       // sorted
    std::size_t unnamed_count = 0;            // reserved names of which only a hash is known
    std::vector<std::string> unknown_stores;  // this node lacks their tokens
};

// Takes time in proportion to the names and users. For any thread.
CertificateOwners certificate_owners(const AccessState& access);

// Its result is for certificate_owners().
struct ListCertificates {};

Result<ListStores> query_of(ListCertificates& call, const Terms& terms);
Claim claim_of(const ListCertificates& call);
Result<AccessState> result_of(const ListCertificates& call, ListStores::Answer& answer,
                              const Context& context);

// Reserves a name for tokens, which takes it from its user, or releases a name that no token has.
struct ChangeCertificate {
    std::string name;
    bool releases = false;
};

Result<Write> query_of(ChangeCertificate& call, const Terms& terms);
Claim claim_of(const ChangeCertificate& call);
Result<ChangeCertificate> result_of(const ChangeCertificate& call, Write::Answer& answer,
                                    const Context& context);

}  // namespace cairn::server
