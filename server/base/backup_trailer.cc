#include "server/base/backup_trailer.h"

#include <new>

#include <openssl/evp.h>

namespace cairn::server {
namespace {

constexpr std::string_view backup_trailer_mark = "CAIRNPAD";

void require_digest_step(bool is_done) {
    if (!is_done) {
        throw std::bad_alloc();
    }
}

}  // namespace

Sha256::Sha256() : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
    // Looked up once: that takes longer than the digest of a token.
    static EVP_MD* const sha256 = EVP_MD_fetch(nullptr, "SHA256", nullptr);
    require_digest_step(context_ && EVP_DigestInit_ex(context_.get(), sha256, nullptr) == 1);
}

void Sha256::add(std::string_view bytes) {
    require_digest_step(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
}

std::string Sha256::finish() {
    std::string digest(digest_bytes, '\0');
    auto* const out = reinterpret_cast<unsigned char*>(digest.data());
    require_digest_step(EVP_DigestFinal_ex(context_.get(), out, nullptr) == 1);
    return digest;
}

std::string backup_padding(std::uint64_t backup_bytes) {
    constexpr std::uint64_t block_bytes = 512;
    const std::uint64_t used_bytes =
        backup_bytes + sizeof backup_bytes + backup_trailer_mark.size();
    std::string padding((block_bytes - used_bytes % block_bytes) % block_bytes, '\0');
    for (unsigned shift = 0; shift < 64; shift += 8) {
        padding += static_cast<char>(backup_bytes >> shift);
    }
    padding += backup_trailer_mark;
    return padding;
}

std::optional<std::uint64_t> backup_bytes_before_trailer(std::uint64_t file_bytes,
                                                         std::string_view end) {
    std::uint64_t bytes = 0;
    if (end.size() != backup_trailer_end_bytes ||
        !end.substr(sizeof bytes).starts_with(backup_trailer_mark)) {
        return std::nullopt;
    }
    for (std::size_t i = sizeof bytes; i-- > 0;) {
        bytes = bytes << 8U | static_cast<unsigned char>(end[i]);
    }
    const bool fits = bytes < file_bytes &&
                      bytes + backup_padding(bytes).size() + Sha256::digest_bytes == file_bytes;
    return fits ? std::optional(bytes) : std::nullopt;
}

}  // namespace cairn::server
