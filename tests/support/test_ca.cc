#include "tests/support/test_ca.h"

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>

#include <doctest/doctest.h>
#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

namespace cairn::raft::testing {

namespace {

X509* make_certificate(const std::string& name, EVP_PKEY* key, long from, long until) {
    static long serial = 0;
    X509* certificate = X509_new();
    X509_set_version(certificate, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(certificate), ++serial);
    X509_gmtime_adj(X509_getm_notBefore(certificate), from);
    X509_gmtime_adj(X509_getm_notAfter(certificate), until);
    X509_set_pubkey(certificate, key);
    X509_NAME* const subject = X509_NAME_new();
    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC,
                               reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1, 0);
    X509_set_subject_name(certificate, subject);
    X509_NAME_free(subject);
    return certificate;
}

void add_extension(X509* certificate, int kind, const std::string& value) {
    X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, nullptr, kind, value.c_str());
    REQUIRE(extension != nullptr);
    X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
}

void write_file(const std::string& path, X509* certificate, EVP_PKEY* key) {
    std::FILE* file = std::fopen(path.c_str(), "w");
    REQUIRE(file != nullptr);
    const int written =
        key == nullptr ? PEM_write_X509(file, certificate)
                       : PEM_write_PrivateKey(file, key, nullptr, nullptr, 0, nullptr, nullptr);
    REQUIRE(written == 1);
    std::fclose(file);
    REQUIRE(::chmod(path.c_str(), 0600) == 0);
}

}  // namespace

TestCa::TestCa()
    : directory_((std::filesystem::temp_directory_path() / "cairn-ca-XXXXXX").string()),
      key_(EVP_EC_gen("P-256")) {
    REQUIRE(::mkdtemp(directory_.data()) != nullptr);
    certificate_ = make_certificate("Test CA " + directory_, key_, -7200, 7200);
    X509_set_issuer_name(certificate_, X509_get_subject_name(certificate_));
    add_extension(certificate_, NID_basic_constraints, "critical,CA:TRUE");
    REQUIRE(X509_sign(certificate_, key_, EVP_sha256()) > 0);
    write_file(file(), certificate_, nullptr);
}

TestCa::~TestCa() {
    X509_free(certificate_);
    EVP_PKEY_free(key_);
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
}

TlsFiles TestCa::issue(const std::string& name, const std::string& hosts, long from,
                       long until) const {
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(EVP_EC_gen("P-256"),
                                                                  EVP_PKEY_free);
    const std::unique_ptr<X509, decltype(&X509_free)> certificate(
        make_certificate(name, key.get(), from, until), X509_free);
    X509_set_issuer_name(certificate.get(), X509_get_subject_name(certificate_));
    add_extension(certificate.get(), NID_subject_alt_name, hosts);
    REQUIRE(X509_sign(certificate.get(), key_, EVP_sha256()) > 0);
    const TlsFiles files{.certificate = directory_ + "/" + name + ".pem",
                         .key = directory_ + "/" + name + "-key.pem",
                         .ca = file()};
    write_file(files.certificate, certificate.get(), nullptr);
    write_file(files.key, nullptr, key.get());
    return files;
}

std::shared_ptr<TlsIdentity> TestCa::identity(const std::string& hosts, long from,
                                              long until) const {
    auto identity = std::make_shared<TlsIdentity>(issue("node", hosts, from, until));
    REQUIRE(identity->load() == "");
    return identity;
}

}  // namespace cairn::raft::testing
