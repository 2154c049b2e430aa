#include "server/tools/certs.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <memory>
#include <set>
#include <utility>

#include <arpa/inet.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fsm/text.h"
#include "raft/disk/file_system.h"
#include "server/base/address.h"
#include "server/base/atomic_file.h"
#include "server/base/expected.h"
#include "server/base/file_access.h"
#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/base/token_text.h"
#include "server/tools/tool_output.h"

namespace cairn::server {
namespace {

constexpr std::time_t day_s = 86'400;
constexpr std::time_t ca_validity_s = 3650 * day_s;
constexpr std::time_t host_validity_s = 825 * day_s;  // Apple's systems accept no more
constexpr std::time_t clock_difference_s = 3600;
constexpr std::size_t common_name_bytes_max = 64;
constexpr std::uint16_t http_port = 8080;
constexpr std::uint16_t raft_port = 7080;

template <auto function>
struct Free {
    template <class Object>
    void operator()(Object* object) const {
        function(object);
    }
};
using File = std::unique_ptr<std::FILE, Free<std::fclose>>;
using Key = std::unique_ptr<EVP_PKEY, Free<EVP_PKEY_free>>;
using Certificate = std::unique_ptr<X509, Free<X509_free>>;

struct Pair {
    Certificate certificate;
    Key key;
};

Expected<> require_file(bool is_done, const std::string& path) {
    if (!is_done) {
        return Error::unavailable(path + ": " + std::strerror(errno));
    }
    return {};
}

Expected<> require_openssl(bool is_done) {
    if (!is_done) {
        const char* reason = ERR_reason_error_string(ERR_peek_error());
        return Error::unavailable(std::string("can't create a certificate: ") +
                                  (reason == nullptr ? "unknown error of OpenSSL" : reason));
    }
    return {};
}

bool exists(const std::string& path) {
    return ::access(path.c_str(), F_OK) == 0;
}

bool is_ip_address(const std::string& host) {
    return std::unique_ptr<ASN1_OCTET_STRING, Free<ASN1_OCTET_STRING_free>>(
               a2i_IPADDRESS(host.c_str())) != nullptr;
}

// `write` fills a stream and returns whether that worked. `path` is for messages.
template <class Write>
Expected<> fill_file(int descriptor, const std::string& path, const Write& write) {
    const File file(::fdopen(::dup(descriptor), "w"));
    return require_file(file && write(file.get()) && std::fflush(file.get()) == 0, path);
}

template <class Write>
Expected<> create_file(const std::string& path, mode_t mode, const Write& write) {
    const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
    RAFT_RETURN_IF_FAILED(require_file(file.is_open(), path));
    return fill_file(file.get(), path, write);
}

auto key_writer(const Pair& pair) {
    return [&pair](std::FILE* file) {
        return PEM_write_PKCS8PrivateKey(file, pair.key.get(), nullptr, nullptr, 0, nullptr,
                                         nullptr) == 1;
    };
}

auto certificate_writer(const Pair& pair) {
    return [&pair](std::FILE* file) { return PEM_write_X509(file, pair.certificate.get()) == 1; };
}

Expected<> write_pair(const std::string& path, const Pair& pair) {
    RAFT_RETURN_IF_FAILED(create_file(path + ".key", 0600, key_writer(pair)));
    return create_file(path + ".crt", 0644, certificate_writer(pair));
}

Expected<Pair> read_pair(const std::string& path) {
    const File certificate(std::fopen((path + ".crt").c_str(), "r"));
    RAFT_RETURN_IF_FAILED(require_file(certificate != nullptr, path + ".crt"));
    const File key(std::fopen((path + ".key").c_str(), "r"));
    RAFT_RETURN_IF_FAILED(require_file(key != nullptr, path + ".key"));
    Pair pair{Certificate(PEM_read_X509(certificate.get(), nullptr, nullptr, nullptr)),
              Key(PEM_read_PrivateKey(key.get(), nullptr, nullptr, nullptr))};
    if (!pair.certificate || !pair.key ||
        X509_check_private_key(pair.certificate.get(), pair.key.get()) != 1) {
        return Error::invalid(path + ".crt and " + path + ".key: not a certificate with its key");
    }
    return pair;
}

// Returns a new key and its certificate, which still lacks extensions and a signature.
Expected<Pair> begin_pair(const std::string& name, std::time_t validity_s) {
    Pair pair{Certificate(X509_new()), Key(EVP_EC_gen("P-256"))};
    const std::unique_ptr<BIGNUM, Free<BN_free>> serial(BN_new());
    const std::unique_ptr<X509_NAME, Free<X509_NAME_free>> subject(X509_NAME_new());
    X509* const made = pair.certificate.get();
    const std::string common_name = name.substr(0, common_name_bytes_max);
    const std::time_t now = std::time(nullptr);
    RAFT_RETURN_IF_FAILED(require_openssl(
        made != nullptr && pair.key && serial && subject &&
        X509_set_version(made, X509_VERSION_3) == 1 &&
        BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
        BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
        X509_set_pubkey(made, pair.key.get()) == 1 &&
        X509_NAME_add_entry_by_txt(subject.get(), "CN", MBSTRING_UTF8,
                                   reinterpret_cast<const unsigned char*>(common_name.c_str()), -1,
                                   -1, 0) == 1 &&
        X509_set_subject_name(made, subject.get()) == 1 &&
        ASN1_TIME_set(X509_getm_notBefore(made), now - clock_difference_s) != nullptr &&
        ASN1_TIME_set(X509_getm_notAfter(made), now + validity_s) != nullptr));
    return pair;
}

Expected<> add_extension(X509* certificate, X509* issuer, int kind, const std::string& value) {
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
    const std::unique_ptr<X509_EXTENSION, Free<X509_EXTENSION_free>> extension(
        X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str()));
    return require_openssl(extension && X509_add_ext(certificate, extension.get(), -1) == 1);
}

Expected<> sign(X509* certificate, const Pair& issuer) {
    return require_openssl(
        X509_set_issuer_name(certificate, X509_get_subject_name(issuer.certificate.get())) == 1 &&
        X509_sign(certificate, issuer.key.get(), EVP_sha256()) > 0);
}

Expected<Pair> make_ca() {
    Expected<Pair> ca = begin_pair("Cairn CA", ca_validity_s);
    RAFT_RETURN_IF_FAILED(ca);
    X509* const made = ca->certificate.get();
    RAFT_RETURN_IF_FAILED(
        add_extension(made, made, NID_basic_constraints, "critical,CA:TRUE,pathlen:0"));
    RAFT_RETURN_IF_FAILED(add_extension(made, made, NID_key_usage, "critical,keyCertSign,cRLSign"));
    RAFT_RETURN_IF_FAILED(add_extension(made, made, NID_subject_key_identifier, "hash"));
    RAFT_RETURN_IF_FAILED(sign(made, *ca));
    return ca;
}

// `names` is the subject's alternative names in OpenSSL's syntax; empty: none.
Expected<Pair> make_leaf(const std::string& common_name, const std::string& uses,
                         const std::string& names, const Pair& ca) {
    Expected<Pair> leaf = begin_pair(common_name, host_validity_s);
    RAFT_RETURN_IF_FAILED(leaf);
    X509* const made = leaf->certificate.get();
    X509* const issuer = ca.certificate.get();
    RAFT_RETURN_IF_FAILED(add_extension(made, issuer, NID_basic_constraints, "critical,CA:FALSE"));
    RAFT_RETURN_IF_FAILED(add_extension(made, issuer, NID_key_usage, "critical,digitalSignature"));
    RAFT_RETURN_IF_FAILED(add_extension(made, issuer, NID_ext_key_usage, uses));
    if (!names.empty()) {
        RAFT_RETURN_IF_FAILED(add_extension(made, issuer, NID_subject_alt_name, names));
    }
    RAFT_RETURN_IF_FAILED(add_extension(made, issuer, NID_subject_key_identifier, "hash"));
    RAFT_RETURN_IF_FAILED(
        add_extension(made, issuer, NID_authority_key_identifier, "keyid:always"));
    RAFT_RETURN_IF_FAILED(sign(made, ca));
    return leaf;
}

Expected<Pair> make_host(const std::vector<std::string>& hosts, const Pair& ca) {
    std::string names;
    for (const std::string& name : hosts) {
        names += names.empty() ? "" : ",";
        names += (is_ip_address(name) ? "IP:" : "DNS:") + name;
    }
    return make_leaf(hosts.front(), "serverAuth,clientAuth", names, ca);
}

using Settings = std::vector<std::pair<std::string, std::string>>;  // options of `cairn serve`

// A server's own name often leads to 127.0.1.1 there, so one that is known by name listens on all
// addresses. But servers with addresses such as 127.0.0.2 share a machine and its ports.
bool listens_everywhere(const CertsOptions& options, std::size_t i) {
    const auto shares_machine = [](const std::vector<std::string>& hosts) {
        return std::ranges::any_of(hosts, [](const std::string& host) {
            return host.starts_with("127.") && host != "127.0.0.1" && is_ip_address(host);
        });
    };
    const Address first{options.hosts[i].front(), 0};
    return !first.is_ip() && !first.is_loopback() &&
           std::ranges::none_of(options.hosts, shares_machine);
}

// Returns the settings of server `i`, which finds its certificates and the token in `directory`.
Settings settings_of(const CertsOptions& options, std::size_t i, bool is_new,
                     const std::string& directory) {
    const std::vector<std::string>& hosts = options.hosts[i];
    const std::string& host = hosts.front();
    const std::string own = directory + "/" + host;
    const std::string listening = listens_everywhere(options, i) ? "::" : host;
    Settings settings{{"id", is_new ? std::to_string(i + 1) : "ID"},
                      {"http", Address{listening, http_port}.text()},
                      {"raft", Address{listening, raft_port}.text()}};
    if (listening != host) {
        settings.emplace_back("advertise-raft", Address{host, raft_port}.text());
    }
    if (is_new) {
        std::string cluster;
        for (std::size_t id = 1; id <= options.hosts.size(); ++id) {
            cluster += fmt::format("{}{}={}", id == 1 ? "" : ",", id,
                                   Address{options.hosts[id - 1].front(), raft_port}.text());
        }
        settings.emplace_back("initial-cluster", cluster);
    } else {
        settings.emplace_back("join", "https://MEMBER:8080");
    }
    settings.insert(settings.end(), {{"tls-cert", own + ".crt"},
                                     {"tls-key", own + ".key"},
                                     {"peer-cert", own + ".crt"},
                                     {"peer-key", own + ".key"},
                                     {"peer-ca", directory + "/ca.crt"},
                                     {"admin-token-file", directory + "/admin.token"}});
    std::string names;
    for (const std::string& name : hosts) {
        if (name != host && !is_ip_address(name)) {
            names += (names.empty() ? "" : ",") + name;
        }
    }
    if (!names.empty()) {
        settings.emplace_back("allowed-host", names);
    }
    return settings;
}

std::string serve_lines(const CertsOptions& options, bool is_new) {
    std::string text;
    for (std::size_t i = 0; i < options.hosts.size(); ++i) {
        const Settings settings = settings_of(options, i, is_new, options.directory);
        text += "  cairn serve --data-dir cairn-data-" + settings.front().second;
        for (const auto& [name, value] : settings) {
            text += " --" + name + " " + shell_word(value);
        }
        text += "\n";
    }
    return text;
}

// Writes the settings file for the Debian package, which keeps its files in /etc/cairn.
Expected<> write_settings_file(const CertsOptions& options, std::size_t i, bool is_new) {
    const std::string path = options.directory + "/" + options.hosts[i].front() + ".toml";
    if (exists(path)) {
        return {};  // only the certificate is new
    }
    std::string text = "data-dir = \"/var/lib/cairn\"\n";
    for (const auto& [name, value] : settings_of(options, i, is_new, "/etc/cairn")) {
        text += fmt::format("{} = \"{}\"\n", name, value);
    }
    return create_file(path, 0644,
                       [&](std::FILE* file) { return std::fputs(text.c_str(), file) >= 0; });
}

std::string founding_text(const CertsOptions& options) {
    std::string endpoints;
    for (const std::vector<std::string>& hosts : options.hosts) {
        endpoints += fmt::format("{}https://{}", endpoints.empty() ? "" : ",",
                                 Address{hosts.front(), http_port}.text());
    }
    return fmt::format(
        "Start the cluster with one command on each server:\n\n{}\nThen use it:\n\n  export "
        "CAIRN_ENDPOINT={} CAIRN_CA={}\n  cairn status --token-file {}\n",
        serve_lines(options, true), shell_word(endpoints),
        shell_word(options.directory + "/ca.crt"), shell_word(options.directory + "/admin.token"));
}

std::string joining_text(const CertsOptions& options) {
    return "Add each server to the cluster. Replace ID with a new id and MEMBER with the host of "
           "any member:\n\n" +
           serve_lines(options, false);
}

Expected<Pair> read_ca(const std::string& path) {
    Expected<Pair> ca = read_pair(path);
    RAFT_RETURN_IF_FAILED(ca);
    if (X509_cmp_current_time(X509_get0_notAfter(ca->certificate.get())) <= 0) {
        return Error::invalid(path + ".crt has expired; create a new CA in another directory");
    }
    return ca;
}

// Adds the host names and IP addresses of the certificate in this file.
Expected<> add_hosts_of(const std::string& path, std::vector<std::string>& hosts) {
    const File file(std::fopen(path.c_str(), "r"));
    RAFT_RETURN_IF_FAILED(require_file(file != nullptr, path));
    const Certificate certificate(PEM_read_X509(file.get(), nullptr, nullptr, nullptr));
    const std::unique_ptr<GENERAL_NAMES, Free<GENERAL_NAMES_free>> names(
        certificate ? static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(
                          certificate.get(), NID_subject_alt_name, nullptr, nullptr))
                    : nullptr);
    if (!names) {
        return Error::invalid(path + ": not the certificate of a server");
    }
    for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
        int kind = 0;
        const auto* const value = static_cast<const ASN1_STRING*>(
            GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &kind));
        if (kind != GEN_DNS && kind != GEN_IPADD) {
            continue;
        }
        std::string host(reinterpret_cast<const char*>(ASN1_STRING_get0_data(value)),
                         static_cast<std::size_t>(ASN1_STRING_length(value)));
        if (kind == GEN_IPADD &&
            (host.size() == sizeof(in_addr) || host.size() == sizeof(in6_addr))) {
            std::array<char, INET6_ADDRSTRLEN> text{};
            ::inet_ntop(host.size() == sizeof(in_addr) ? AF_INET : AF_INET6, host.data(),
                        text.data(), text.size());
            host = text.data();
        }
        if (std::ranges::find(hosts, host) == hosts.end()) {
            hosts.push_back(std::move(host));
        }
    }
    return {};
}

using Servers = std::vector<std::vector<std::string>>;  // as in CertsOptions::hosts

// Returns the servers that have a certificate and a key in the directory.
Expected<Servers> servers_in(const std::string& directory) {
    Servers servers;
    std::error_code error;
    for (const auto& entry : std::filesystem::directory_iterator(directory, error)) {
        const std::string host = entry.path().stem();
        if (entry.path().extension() == ".crt" && host != "ca" &&
            exists(directory + "/" + host + ".key")) {
            servers.push_back({host});
        }
    }
    if (servers.empty()) {
        return Error::invalid(
            directory + ": " +
            (error ? error.message() : "there are no certificates of servers to renew"));
    }
    std::ranges::sort(servers);
    return servers;
}

template <class Write>
Expected<> fill_replacement(AtomicFile& file, const std::string& path, mode_t mode,
                            const Write& write) {
    RAFT_RETURN_IF_FAILED(require_file(file.open(mode), file.temporary_path()));
    RAFT_RETURN_IF_FAILED(fill_file(file.descriptor(), file.temporary_path(), write));
    // A service may read its key through a group or an ACL.
    std::error_code ignored;  // a missing file has no access to keep
    const std::optional<FileAccess> old = FileAccess::of(std::filesystem::canonical(path, ignored));
    return require_file((!old || old->apply_to(file.descriptor())) && file.close(), path);
}

// `path` is under `directory`.
Expected<> replace_pair(const std::string& directory, const std::string& path, const Pair& pair) {
    AtomicFile key(path + ".key", directory + "/.renewed.key");
    AtomicFile certificate(path + ".crt", directory + "/.renewed.crt");
    RAFT_RETURN_IF_FAILED(fill_replacement(key, path + ".key", 0600, key_writer(pair)));
    RAFT_RETURN_IF_FAILED(
        fill_replacement(certificate, path + ".crt", 0644, certificate_writer(pair)));
    // Both files are in one directory, so one sync is enough. The key and the certificate then
    // mismatch only for a moment.
    RAFT_RETURN_IF_FAILED(require_file(key.rename(), path + ".key"));
    return require_file(certificate.publish(), path + ".crt");
}

Expected<> require_new_pair(const std::string& path) {
    for (const char* const type : {".crt", ".key"}) {
        if (exists(path + type)) {
            return Error::invalid(path + type + " exists; to replace it, use --renew");
        }
    }
    return {};
}

Expected<> require_distinct_servers(const CertsOptions& options) {
    std::set<std::string> seen;
    for (const std::vector<std::string>& hosts : options.hosts) {
        if (hosts.front() == "ca") {
            return Error::invalid(
                "HOST: the files ca.crt and ca.key belong to the CA; name the server differently, "
                "or put its address first");
        }
        if (!seen.insert(hosts.front()).second) {
            return Error::invalid("HOST: " + hosts.front() +
                                  " is given twice; the nodes of one host can share a certificate");
        }
    }
    return {};
}

Expected<std::string> issue_client(const CertsOptions& options) {
    const std::string& name = options.client;
    if (!options.hosts.empty()) {
        return Error::invalid("HOST and --client: give only one");
    }
    if (name.size() > common_name_bytes_max || !fsm::valid_name(name) || name.contains('/')) {
        return Error::invalid(
            "--client: " + in_quotes(name) +
            " is not a valid name; use 1 to 64 bytes of UTF-8 without slashes and "
            "control characters");
    }
    if (!exists(options.directory + "/ca.key")) {
        return Error::invalid(options.directory +
                              " has no ca.key; use the directory in which cairn certs created the "
                              "certificates of the servers");
    }
    const Expected<Pair> ca = read_ca(options.directory + "/ca");
    RAFT_RETURN_IF_FAILED(ca);
    const Expected<Pair> pair = make_leaf(name, "clientAuth", {}, *ca);
    RAFT_RETURN_IF_FAILED(pair);
    const std::string clients = options.directory + "/clients";
    const std::string path = clients + "/" + name;
    if (options.renews) {
        RAFT_RETURN_IF_FAILED(require_file(exists(path + ".crt"), path + ".crt"));
        RAFT_RETURN_IF_FAILED(replace_pair(options.directory, path, *pair));
        return fmt::format("renewed {}.crt and its key\n", path);
    }
    RAFT_RETURN_IF_FAILED(require_new_pair(path));
    RAFT_RETURN_IF_FAILED(
        require_file(::mkdir(clients.c_str(), 0700) == 0 || errno == EEXIST, clients));
    RAFT_RETURN_IF_FAILED(write_pair(path, *pair));
    return fmt::format(
        "Created {0}.crt and its key. Nodes accept it if they run with\n"
        "--client-ca set to their copy of ca.crt. It has no rights until a token names it:\n\n"
        "  cairn token create {1} --certificate {1} --write PREFIX\n\n"
        "Then use it:\n\n  export CAIRN_CLIENT_CERT={2} CAIRN_CLIENT_KEY={3}\n",
        path, shell_word(name), shell_word(path + ".crt"), shell_word(path + ".key"));
}

Expected<std::string> renew(const CertsOptions& options) {
    const Expected<Pair> ca = read_ca(options.directory + "/ca");
    RAFT_RETURN_IF_FAILED(ca);
    Expected<Servers> servers =
        options.hosts.empty() ? servers_in(options.directory) : Expected<Servers>(options.hosts);
    RAFT_RETURN_IF_FAILED(servers);
    for (std::vector<std::string>& hosts : *servers) {  // so that an error changes nothing
        RAFT_RETURN_IF_FAILED(
            add_hosts_of(options.directory + "/" + hosts.front() + ".crt", hosts));
    }
    std::string text;
    for (const std::vector<std::string>& hosts : *servers) {
        const std::string path = options.directory + "/" + hosts.front();
        const Expected<Pair> pair = make_host(hosts, *ca);
        RAFT_RETURN_IF_FAILED(pair);
        RAFT_RETURN_IF_FAILED(replace_pair(options.directory, path, *pair));
        text += fmt::format("renewed {}.crt and its key, for {}\n", path, fmt::join(hosts, ", "));
    }
    return text +
           "\nCopy both files of each server to that server. Its node reads them within seconds.\n";
}

Expected<std::string> issue_servers(const CertsOptions& options) {
    const std::string& directory = options.directory;
    const std::string ca_path = directory + "/ca";
    const std::string token_path = directory + "/admin.token";
    RAFT_RETURN_IF_FAILED(require_distinct_servers(options));
    RAFT_RETURN_IF_FAILED(
        require_file(::mkdir(directory.c_str(), 0700) == 0 || errno == EEXIST, directory));
    for (const std::vector<std::string>& hosts : options.hosts) {
        RAFT_RETURN_IF_FAILED(require_new_pair(directory + "/" + hosts.front()));
    }
    const bool is_new = !exists(ca_path + ".crt") && !exists(ca_path + ".key");
    const Expected<Pair> ca = is_new ? make_ca() : read_ca(ca_path);
    RAFT_RETURN_IF_FAILED(ca);
    if (is_new) {
        RAFT_RETURN_IF_FAILED(write_pair(ca_path, *ca));
    }
    if (!exists(token_path)) {
        RAFT_RETURN_IF_FAILED(create_file(token_path, 0600, [](std::FILE* file) {
            return std::fputs((make_token() + "\n").c_str(), file) >= 0;
        }));
    }
    for (std::size_t i = 0; i < options.hosts.size(); ++i) {
        const std::vector<std::string>& hosts = options.hosts[i];
        const Expected<Pair> pair = make_host(hosts, *ca);
        RAFT_RETURN_IF_FAILED(pair);
        RAFT_RETURN_IF_FAILED(write_pair(directory + "/" + hosts.front(), *pair));
        RAFT_RETURN_IF_FAILED(write_settings_file(options, i, is_new));
    }
    return fmt::format(
               "Copy ca.crt, admin.token and the files of each server to that server. The "
               "Debian package\nexpects them in /etc/cairn, and the .toml file as "
               "/etc/cairn/cairn.toml.\n\nKeep {} private: whoever has it can create members "
               "and servers that clients trust.\n\n",
               ca_path + ".key") +
           (is_new ? founding_text(options) : joining_text(options));
}

}  // namespace

std::string make_certs(const CertsOptions& options, std::string& text) {
    Expected<std::string> made = !options.client.empty() ? issue_client(options)
                                 : options.renews        ? renew(options)
                                                         : issue_servers(options);
    if (!made) {
        return made.error().text;
    }
    text = *std::move(made);
    return {};
}

Expected<int> run_certs(const CertsOptions& options) {
    std::string text;
    const std::string error = make_certs(options, text);
    if (!error.empty()) {
        return Error::refused(error);
    }
    print_output(text);
    return finish_output(0);
}

}  // namespace cairn::server
