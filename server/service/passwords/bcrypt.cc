#include "server/service/passwords/bcrypt.h"

#include <array>

#include <dlfcn.h>
#include <openssl/crypto.h>

namespace cairn::server {
namespace {

// Two functions of <crypt.h>. Both are null if no library has them.
struct Libxcrypt {
    char* (*crypt_rn)(const char* phrase, const char* setting, void* data, int size) = nullptr;
    char* (*crypt_gensalt_rn)(const char* prefix,
                              unsigned long count,  // NOLINT(google-runtime-int)
                              const char* random, int random_size, char* out, int size) = nullptr;
};

// Older systems have glibc's libcrypt.so.1, which lacks these functions.
Libxcrypt load_libxcrypt() {
    for (const char* const name : {"libcrypt.so.1", "libcrypt.so.2"}) {
        void* const library = ::dlopen(name, RTLD_NOW | RTLD_LOCAL);
        void* const crypt = library != nullptr ? ::dlsym(library, "crypt_rn") : nullptr;
        void* const gensalt = crypt != nullptr ? ::dlsym(library, "crypt_gensalt_rn") : nullptr;
        if (gensalt != nullptr) {
            return {reinterpret_cast<decltype(Libxcrypt::crypt_rn)>(crypt),
                    reinterpret_cast<decltype(Libxcrypt::crypt_gensalt_rn)>(gensalt)};
        }
    }
    return {};
}

const Libxcrypt& libxcrypt() {
    static const Libxcrypt loaded = load_libxcrypt();
    return loaded;
}

}  // namespace

std::optional<std::string> bcrypt_salt(int cost) {
    std::array<char, 192> salt{};  // CRYPT_GENSALT_OUTPUT_SIZE
    const auto generate = libxcrypt().crypt_gensalt_rn;
    // Given no random bytes, libxcrypt gets them from the system. etcd also writes version 2a.
    return generate != nullptr && generate("$2a$", static_cast<unsigned>(cost), nullptr, 0,
                                           salt.data(), salt.size()) != nullptr
               ? std::optional<std::string>(salt.data())
               : std::nullopt;
}

std::optional<std::string> bcrypt(std::string_view password, const std::string& salt) {
    if (libxcrypt().crypt_rn == nullptr) {
        return std::nullopt;
    }
    std::array<char, password_bytes_max + 1> phrase{};
    password.copy(phrase.data(), password_bytes_max);
    alignas(std::max_align_t) std::array<char, 32'768> data{};  // struct crypt_data
    const char* const hash =
        libxcrypt().crypt_rn(phrase.data(), salt.c_str(), data.data(), data.size());
    std::optional<std::string> result =
        hash != nullptr ? std::optional<std::string>(hash) : std::nullopt;
    OPENSSL_cleanse(phrase.data(), phrase.size());
    OPENSSL_cleanse(data.data(), data.size());
    return result;
}

int bcrypt_cost_of(std::string_view salt) {
    return 10 * (salt[4] - '0') + (salt[5] - '0');
}

}  // namespace cairn::server
