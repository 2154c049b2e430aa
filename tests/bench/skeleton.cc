// What the machine allows for replicated writes: three processes with Cairn's threads, messages and
// syncs, but without its work. Nothing is parsed, checked or stored, and each read from a client
// counts as one write. For tests/bench/compare only.
//
//   skeleton PORT DIRECTORY
#include <algorithm>
#include <array>
#include <condition_variable>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <mutex>
#include <string_view>
#include <thread>
#include <vector>

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

namespace {

// Of a write with a value of 64 bytes, between the nodes and in the log.
constexpr long entry_bytes = 120;
constexpr long record_bytes = 144;
constexpr std::string_view response = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";

alignas(4096) std::array<char, 1 << 20> received;
alignas(4096) std::array<char, 1 << 20> zeros;

template <class Result>
Result checked(Result result, const char* what) {
    if (result < 0) {
        std::perror(what);
        std::_Exit(1);
    }
    return result;
}

// Returns 0 at the end of the connection.
long receive(int socket) {
    return std::max<long>(::recv(socket, received.data(), received.size(), 0), 0);
}

sockaddr_in address_of(int port) {
    return {AF_INET, htons(static_cast<std::uint16_t>(port)), {htonl(INADDR_LOOPBACK)}, {}};
}

int new_socket() {
    const int socket = checked(::socket(AF_INET, SOCK_STREAM, 0), "socket");
    const int on = 1;
    checked(::setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
    return socket;
}

class Poller {
 public:
    int add(int descriptor) {
        epoll_event event{EPOLLIN, {.fd = descriptor}};
        checked(::epoll_ctl(epoll_, EPOLL_CTL_ADD, descriptor, &event), "epoll_ctl");
        return descriptor;
    }
    void for_each_ready(auto use) {
        std::array<epoll_event, 128> events;
        const int count = ::epoll_wait(epoll_, events.data(), events.size(), -1);
        std::for_each_n(events.begin(), std::max(count, 0),
                        [&](const epoll_event& event) { use(event.data.fd); });
    }

 private:
    const int epoll_ = checked(::epoll_create1(0), "epoll_create1");
};

// A thread that overwrites a file in whole blocks and syncs it. Indexes count writes.
class Disk {
 public:
    explicit Disk(const char* directory)
        : file_(checked(::open(directory, O_RDWR | O_TMPFILE | O_DIRECT, 0600), directory)) {
        for (long offset = 0; offset < file_bytes; offset += std::ssize(zeros)) {
            write(offset, std::ssize(zeros));
        }
        std::thread([this] { run(); }).detach();
    }

    void append_to(long index) {
        {
            const std::lock_guard lock(mutex_);
            wanted_index_ = index;
        }
        wake_.notify_one();
    }
    // When `event` is readable.
    long take_durable_index() {
        eventfd_t count = 0;
        checked(::eventfd_read(event, &count), "eventfd_read");
        return durable_index_ += static_cast<long>(count);
    }

    const int event = checked(::eventfd(0, 0), "eventfd");

 private:
    static constexpr long file_bytes = 16 << 20;
    static constexpr long block_bytes = 4096;

    void write(long offset, long bytes) {
        checked(::pwrite(file_, zeros.data(), static_cast<std::size_t>(bytes), offset), "pwrite");
        checked(::fdatasync(file_), "fdatasync");
    }
    void run() {
        for (long index = 0;;) {
            std::unique_lock lock(mutex_);
            wake_.wait(lock, [&] { return wanted_index_ > index; });
            const long count =
                std::min(wanted_index_ - index, std::ssize(zeros) / record_bytes / 2);
            lock.unlock();
            const long begin = index * record_bytes % (file_bytes - std::ssize(zeros));
            const long first_block = begin / block_bytes;
            const long last_block = (begin + count * record_bytes - 1) / block_bytes;
            write(first_block * block_bytes, (last_block - first_block + 1) * block_bytes);
            index += count;
            checked(::eventfd_write(event, static_cast<eventfd_t>(count)), "eventfd_write");
        }
    }

    const int file_;
    std::mutex mutex_;
    std::condition_variable wake_;
    long wanted_index_ = 0;  // guarded by mutex_
    long durable_index_ = 0;
};

[[noreturn]] void follow(int port, const char* directory) {
    checked(::prctl(PR_SET_PDEATHSIG, SIGKILL), "prctl");
    Poller poller;
    Disk disk(directory);
    poller.add(disk.event);
    const int leader = poller.add(new_socket());
    const sockaddr_in address = address_of(port);
    checked(::connect(leader, reinterpret_cast<const sockaddr*>(&address), sizeof address),
            "connect");
    for (long bytes = 0;;) {
        poller.for_each_ready([&](int ready) {
            if (ready == leader) {
                bytes += receive(leader);
                disk.append_to(bytes / entry_bytes);
            } else {
                const long index = disk.take_durable_index();
                checked(::send(leader, &index, sizeof index, 0), "send");
            }
        });
    }
}

// Proposes when every client waits, which makes the largest batches.
[[noreturn]] void lead(int listener, const char* directory) {
    Poller poller;
    Disk disk(directory);
    poller.add(disk.event);
    const std::array followers{poller.add(::accept(listener, nullptr, nullptr)),
                               poller.add(::accept(listener, nullptr, nullptr))};
    poller.add(listener);
    std::puts("ready");
    std::fflush(stdout);
    std::array<long, 3> match_indexes{};
    long last_index = 0;
    std::size_t clients = 0;
    std::vector<int> queued;
    std::deque<int> proposed;
    while (true) {
        poller.for_each_ready([&](int ready) {
            if (ready == listener) {
                poller.add(::accept(listener, nullptr, nullptr));
                ++clients;
            } else if (ready == disk.event) {
                match_indexes[2] = disk.take_durable_index();
            } else if (ready == followers[0] || ready == followers[1]) {
                checked(::recv(ready, &match_indexes[ready == followers[1]], sizeof(long), 0),
                        "recv");
            } else if (receive(ready) > 0) {
                queued.push_back(ready);
            } else {
                std::erase(queued, ready);
                std::ranges::replace(proposed, ready, -1);
                ::close(ready);
                --clients;
            }
        });
        std::array sorted = match_indexes;
        std::ranges::sort(sorted);
        for (; std::ssize(proposed) > last_index - sorted[1]; proposed.pop_front()) {
            ::send(proposed.front(), response.data(), response.size(),
                   MSG_NOSIGNAL);  // may be gone
        }
        if (!queued.empty() && queued.size() >= clients) {
            disk.append_to(last_index += std::ssize(queued));
            for (const int follower : followers) {
                checked(::send(follower, zeros.data(), queued.size() * entry_bytes, 0), "send");
            }
            proposed.insert(proposed.end(), queued.begin(), queued.end());
            queued.clear();
        }
    }
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) {
        std::fputs("usage: skeleton PORT DIRECTORY\n", stderr);
        return 2;
    }
    const int port = std::atoi(argv[1]);
    const int listener = new_socket();
    const sockaddr_in address = address_of(port);
    checked(::bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address), "bind");
    checked(::listen(listener, SOMAXCONN), "listen");
    for (int follower = 0; follower < 2; ++follower) {
        if (checked(::fork(), "fork") == 0) {
            follow(port, argv[2]);
        }
    }
    lead(listener, argv[2]);
}
