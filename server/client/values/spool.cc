#include "server/client/values/spool.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include <sys/mman.h>
#include <unistd.h>

#include "server/base/temporary_file.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

constexpr std::size_t tail_bytes_max = std::size_t{1} << 20U;

[[noreturn]] void fail_spool() {
    throw Failure(system_error("temporary file in " + server::temporary_directory()) +
                  "; set TMPDIR to a folder with more room");
}

Descriptor make_nameless_file() {
    Descriptor file = server::create_unnamed_file();
    if (file.is_open()) {
        return file;
    }
    // A container may have no writable folder at all.
    static bool has_warned = false;
    if (!std::exchange(has_warned, true)) {
        complain(system_error("can't create a temporary file in " + server::temporary_directory()) +
                 "; using memory instead");
    }
    file = Descriptor(::memfd_create("cairn-import", MFD_CLOEXEC));
    if (!file.is_open()) {
        fail_spool();
    }
    return file;
}

// `transfer` is pread or pwrite.
template <class Transfer, class Byte>
void transfer_whole(Transfer transfer, int file, std::uint64_t offset, Byte* bytes,
                    std::size_t count) {
    for (std::size_t done = 0; done < count;) {
        errno = EIO;  // if the file ends early
        const ssize_t moved =
            transfer(file, bytes + done, count - done, static_cast<off_t>(offset + done));
        if (moved > 0) {
            done += static_cast<std::size_t>(moved);
        } else if (errno != EINTR) {
            fail_spool();
        }
    }
}

}  // namespace

void Spool::append(std::string_view bytes) {
    if (tail_.size() + bytes.size() <= tail_bytes_max) {
        tail_ += bytes;
        return;
    }
    if (!file_.is_open()) {
        file_ = make_nameless_file();
    }
    for (const std::string_view part : {std::string_view(tail_), bytes}) {
        transfer_whole(::pwrite, file_.get(), file_bytes_, part.data(), part.size());
        file_bytes_ += part.size();
    }
    tail_.clear();
}

void Spool::read(std::uint64_t offset, char* bytes, std::size_t count) const {
    const std::size_t in_file = std::min(count, file_bytes_ - std::min(offset, file_bytes_));
    transfer_whole(::pread, file_.get(), offset, bytes, in_file);
    if (in_file < count) {
        tail_.copy(bytes + in_file, count - in_file, offset + in_file - file_bytes_);
    }
}

void Spool::overwrite(std::uint64_t offset, std::string_view bytes) {
    const std::size_t in_file = std::min(bytes.size(), file_bytes_ - std::min(offset, file_bytes_));
    transfer_whole(::pwrite, file_.get(), offset, bytes.data(), in_file);
    if (in_file < bytes.size()) {
        bytes.remove_prefix(in_file);
        tail_.replace(offset + in_file - file_bytes_, bytes.size(), bytes);
    }
}

void SpoolReader::fill(std::size_t count) {
    buffer_offset_ += std::exchange(used_bytes_, 0);
    buffer_.resize(std::min(std::max(count, buffer_bytes_), spool_->size_bytes() - buffer_offset_));
    spool_->read(buffer_offset_, buffer_.data(), buffer_.size());
}

}  // namespace cairn::client
