#include "raft/peers/tls_output.h"

#include <cerrno>
#include <new>

#include <openssl/bio.h>
#include <sys/socket.h>

namespace cairn::raft {

BIO* TlsOutput::new_bio() {
    // It is never freed, because other threads may have sessions until the process ends.
    static const BIO_METHOD* const method = [] {
        BIO_METHOD* const made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "output");
        if (made != nullptr) {
            BIO_meth_set_write_ex(made, write_for);
            BIO_meth_set_ctrl(made, [](BIO* /*bio*/, int command, long /*number*/, void* /*data*/) {
                return long{command == BIO_CTRL_FLUSH};
            });
        }
        return made;
    }();
    BIO* const bio = method != nullptr ? BIO_new(method) : nullptr;
    if (bio != nullptr) {
        BIO_set_data(bio, this);
        BIO_set_init(bio, 1);
    }
    return bio;
}

void TlsOutput::consume(std::size_t bytes) {
    if (bytes == waiting_.size()) {
        std::string().swap(waiting_);
    } else {
        waiting_.erase(0, bytes);
    }
}

int TlsOutput::flush() {
    if (waiting_.empty()) {
        return 0;
    }
    std::size_t sent = 0;
    const int error = send(waiting_, sent);
    consume(sent);
    return error == 0 && !waiting_.empty() ? EAGAIN : error;
}

int TlsOutput::write_for(BIO* bio, const char* data, std::size_t size, std::size_t* written) {
    *written = 0;
    const int error = static_cast<TlsOutput*>(BIO_get_data(bio))->write({data, size}, *written);
    BIO_clear_retry_flags(bio);
    if (error == EAGAIN) {
        BIO_set_retry_write(bio);
    }
    errno = error;
    return error == 0 ? 1 : 0;
}

int TlsOutput::write(std::string_view bytes, std::size_t& written) noexcept {
    if (!is_collecting_) {
        const int error = flush();
        return error != 0 ? error : send(bytes, written);
    }
    try {
        waiting_ += bytes;
    } catch (const std::bad_alloc&) {
        return ENOMEM;  // an exception must not pass through OpenSSL
    }
    written = bytes.size();
    return 0;
}

int TlsOutput::send(std::string_view bytes, std::size_t& sent) const {
    const ssize_t result = ::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (result < 0) {
        return errno == EINTR ? EAGAIN : errno;
    }
    sent = static_cast<std::size_t>(result);
    return 0;
}

}  // namespace cairn::raft
