#include "server/connections/streams/send_ring.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <system_error>
#include <utility>

#include <liburing.h>
#include <linux/seccomp.h>
#include <spdlog/spdlog.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "raft/core/invariant.h"

namespace cairn::server {

namespace {

// A filter can kill for a system call instead of refusing it, as systemd's does by default.
bool survives_in_child() {
    std::signal(SIGCHLD, SIG_DFL);  // if the parent ignored it, the exit status would be lost
    const pid_t child = ::fork();
    if (child == 0) {
        ::prctl(PR_SET_DUMPABLE, 0);  // its death is no crash, so it leaves no core file
        io_uring queues{};
        if (io_uring_queue_init(1, &queues, 0) == 0) {
            io_uring_prep_nop(io_uring_get_sqe(&queues));
            io_uring_submit_and_wait(&queues, 1);
        }
        ::_exit(0);
    }
    int status = -1;
    while (child > 0 && ::waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    return status == 0;
}

}  // namespace

struct SendRing::Ring {
    struct Message {
        msghdr header;
        std::array<iovec, buffers_max> parts;
    };

    Ring() : error(-io_uring_queue_init(sends_max, &queues, 0)) {}
    ~Ring() {
        if (error == 0) {
            io_uring_queue_exit(&queues);
        }
    }
    Ring(const Ring&) = delete;
    Ring& operator=(const Ring&) = delete;

    io_uring queues{};
    const int error;  // an errno
    std::array<Message, sends_max> messages{};
    std::size_t count = 0;
};

bool SendRing::is_safe() {
    static const bool is_safe =
        ::prctl(PR_GET_SECCOMP) != SECCOMP_MODE_FILTER || survives_in_child();
    return is_safe;
}

SendRing::SendRing() = default;
SendRing::~SendRing() = default;

void SendRing::open() {
    if (!is_safe()) {
        return give_up(EPERM);
    }
    ring_ = std::make_unique<Ring>();
    if (ring_->error == EMFILE || ring_->error == ENFILE) {
        ring_.reset();  // the next send tries again
    } else if (ring_->error != 0) {
        give_up(ring_->error);
    } else if ((ring_->queues.features & IORING_FEAT_FAST_POLL) == 0) {
        give_up(ENOSYS);  // before Linux 5.7, sends are missing or go through other threads
    }
}

void SendRing::give_up(int error) {
    spdlog::debug("streams are sent without io_uring: {}", std::generic_category().message(error));
    ring_.reset();
    is_unavailable_ = true;
}

bool SendRing::add(int socket, std::span<const boost::asio::const_buffer> buffers,
                   std::size_t& sent_bytes) {
    if (!ring_ && !is_unavailable_) {
        open();
    }
    if (!ring_ || ring_->count == sends_max || buffers.size() > buffers_max) {
        return false;
    }
    io_uring_sqe* const entry = io_uring_get_sqe(&ring_->queues);
    RAFT_ASSERT(entry != nullptr);
    // With MSG_DONTWAIT, the kernel reports a full socket instead of waiting for it.
    constexpr int flags = MSG_NOSIGNAL | MSG_DONTWAIT;
    if (buffers.size() == 1) {
        io_uring_prep_send(entry, socket, buffers.front().data(), buffers.front().size(), flags);
    } else {
        Ring::Message& message = ring_->messages[ring_->count];
        std::ranges::transform(buffers, message.parts.begin(), [](const auto& buffer) {
            return iovec{const_cast<void*>(buffer.data()), buffer.size()};  // only read
        });
        message.header.msg_iov = message.parts.data();
        message.header.msg_iovlen = buffers.size();
        io_uring_prep_sendmsg(entry, socket, &message.header, flags);
    }
    io_uring_sqe_set_data(entry, &sent_bytes);
    sent_bytes = 0;
    ++ring_->count;
    return true;
}

void SendRing::submit() {
    const int count = ring_ ? static_cast<int>(std::exchange(ring_->count, 0)) : 0;
    if (count == 0) {
        return;
    }
    const int submitted = io_uring_submit(&ring_->queues);
    for (int left = submitted; left > 0;) {
        io_uring_cqe* completion = nullptr;
        const int result = io_uring_wait_cqe(&ring_->queues, &completion);
        if (result == -EINTR || result == -EAGAIN) {
            continue;
        }
        RAFT_ASSERT(result == 0);
        *static_cast<std::size_t*>(io_uring_cqe_get_data(completion)) =
            static_cast<std::size_t>(std::max(completion->res, 0));
        io_uring_cqe_seen(&ring_->queues, completion);
        --left;
    }
    // The remaining entries must never be sent later. Only closing the ring takes them back.
    if (submitted != count) {
        give_up(submitted < 0 ? -submitted : EAGAIN);
    }
}

}  // namespace cairn::server
