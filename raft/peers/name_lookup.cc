#include "raft/peers/name_lookup.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <system_error>
#include <thread>
#include <utility>

#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "raft/base/descriptor.h"

namespace cairn::raft {

namespace net = boost::asio;
using boost::system::error_code;
using net::ip::tcp;

namespace {

// The resolver's first address decides which family begins.
IpEndpoints interleaved(const tcp::resolver::results_type& results) {
    std::array<IpEndpoints, 2> families;
    for (const auto& result : results) {
        const bool is_other =
            result.endpoint().protocol() != results.begin()->endpoint().protocol();
        IpEndpoints& family = families.at(is_other ? 1 : 0);
        if (std::ranges::find(family, result.endpoint()) == family.end()) {
            family.push_back(result.endpoint());
        }
    }
    IpEndpoints endpoints;
    for (std::size_t i = 0; i < results.size(); ++i) {
        for (const IpEndpoints& family : families) {
            if (i < family.size() && endpoints.size() < NameLookup::addresses_max) {
                endpoints.push_back(family[i]);
            }
        }
    }
    return endpoints;
}

NameLookup::LookupResult ask_resolver(const std::string& host, std::uint16_t port) {
    NameLookup::LookupResult found;
    try {
        net::io_context context;
        found.endpoints = interleaved(tcp::resolver(context).resolve(
            host, std::to_string(port), tcp::resolver::numeric_service, found.error));
    } catch (const boost::system::system_error& failure) {
        found.error = failure.code();
    }
    if (!found.error && found.endpoints.empty()) {
        found.error = net::error::host_not_found;
    }
    return found;
}

// The thread takes no signals: their default action could end a program that waits for them
// elsewhere.
template <class Work>
error_code run_detached(Work work) {
    sigset_t all;
    sigset_t before;
    ::sigfillset(&all);
    ::pthread_sigmask(SIG_SETMASK, &all, &before);
    error_code error;
    try {
        std::thread(std::move(work)).detach();
    } catch (const std::system_error& failure) {
        error.assign(failure.code().value(), boost::system::system_category());
    }
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return error;
}

}  // namespace

struct NameLookup::Run {
    const Descriptor end_event{::eventfd(0, EFD_CLOEXEC)};
    std::atomic<bool> has_ended = false;
    LookupResult found;  // belongs to the thread until has_ended
};

NameLookup::NameLookup(std::string host, std::uint16_t port) : host_(std::move(host)), port_(port) {
    error_code error;
    const net::ip::address address = net::ip::make_address(host_, error);
    if (!error) {
        is_address_ = true;
        found_.endpoints = {{address, port}};
    }
}

int NameLookup::refresh() {
    if (is_address_) {
        return -1;
    }
    const std::lock_guard lock(mutex_);
    collect();
    if (!run_) {
        auto run = std::make_shared<Run>();
        if (!run->end_event.is_open()) {
            found_.error.assign(errno, boost::system::system_category());
            return -1;
        }
        found_.error = run_detached([run, host = host_, port = port_] {
            run->found = ask_resolver(host, port);
            run->has_ended = true;
            ::eventfd_write(run->end_event.get(), 1);  // fails only when the counter is full
        });
        if (found_.error) {
            return -1;
        }
        found_.error = net::error::timed_out;
        run_ = std::move(run);
    }
    return ::fcntl(run_->end_event.get(), F_DUPFD_CLOEXEC, 0);
}

NameLookup::LookupResult NameLookup::refresh_within(std::chrono::milliseconds patience) {
    if (const int event = refresh(); event >= 0) {
        pollfd wanted{.fd = event, .events = POLLIN, .revents = 0};
        ::poll(&wanted, 1, static_cast<int>(patience.count()));  // found() reports a timeout
        ::close(event);
    }
    return found();
}

NameLookup::LookupResult NameLookup::found() {
    const std::lock_guard lock(mutex_);
    collect();
    LookupResult found = found_;
    if (const tcp::endpoint fallback(fallback_, port_);
        !is_address_ && !fallback_.is_unspecified() &&
        std::ranges::count(found.endpoints, fallback) == 0) {
        found.endpoints.push_back(fallback);
    }
    for (const tcp::endpoint& demoted : demoted_) {
        if (std::erase(found.endpoints, demoted) > 0) {
            found.endpoints.push_back(demoted);
        }
    }
    return found;
}

void NameLookup::demote(const tcp::endpoint& endpoint) {
    const std::lock_guard lock(mutex_);
    std::erase(demoted_, endpoint);
    if (demoted_.size() == addresses_max) {
        demoted_.erase(demoted_.begin());
    }
    demoted_.push_back(endpoint);
}

void NameLookup::set_fallback(const net::ip::address& address) {
    const std::lock_guard lock(mutex_);
    fallback_ = address;
}

void NameLookup::collect() {
    if (!run_ || !run_->has_ended) {
        return;
    }
    found_.error = run_->found.error;
    if (!found_.error) {
        found_.endpoints = std::move(run_->found.endpoints);
    }
    run_ = nullptr;
}

net::ip::address unmapped(const net::ip::address& address) {
    if (address.is_v6() && address.to_v6().is_v4_mapped()) {
        return net::ip::make_address_v4(net::ip::v4_mapped, address.to_v6());
    }
    return address;
}

}  // namespace cairn::raft
