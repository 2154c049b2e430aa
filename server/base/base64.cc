#include "server/base/base64.h"

#include <openssl/evp.h>

namespace cairn::server {

void append_base64(std::string_view bytes, std::string& out) {
    const std::size_t start = out.size();
    const std::size_t end = start + (bytes.size() + 2) / 3 * 4;
    // OpenSSL ends the text with a NUL, which lands on the string's own.
    out.resize_and_overwrite(end, [&](char* data, std::size_t /*size*/) {
        EVP_EncodeBlock(reinterpret_cast<unsigned char*>(data + start),
                        reinterpret_cast<const unsigned char*>(bytes.data()),
                        static_cast<int>(bytes.size()));
        return end;
    });
}

// OpenSSL skips white space at both ends, and reads '=' as zero bits wherever it is.
bool decode_base64(std::string_view text, std::string& out) {
    // OpenSSL 3.0 would read past the end of a text that is empty or all spaces.
    if (text.empty() || text.front() <= ' ') {
        return text.empty();
    }
    const std::size_t padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
    if (text.size() % 4 != 0 || text.find('=') < text.size() - padding) {
        return false;
    }
    const std::size_t size = text.size() / 4 * 3;
    out.resize(out.size() + size);
    const int written = EVP_DecodeBlock(
        reinterpret_cast<unsigned char*>(out.data() + out.size() - size),
        reinterpret_cast<const unsigned char*>(text.data()), static_cast<int>(text.size()));
    // Unused bits must be zero, so that each value has only one encoding.
    const bool is_valid = written == static_cast<int>(size) &&
                          out.find_first_not_of('\0', out.size() - padding) == std::string::npos;
    out.resize(out.size() - padding);
    return is_valid;
}

}  // namespace cairn::server
