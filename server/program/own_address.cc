#include "server/program/own_address.h"

#include <chrono>
#include <thread>

#include <spdlog/spdlog.h>

#include "raft/disk/file_system.h"
#include "raft/peers/listening.h"
#include "server/program/service_manager.h"

namespace cairn::server {
namespace {

std::string listen_failure(const Address& given, const boost::system::error_code& error) {
    if (error == boost::system::errc::address_not_available) {
        return "this machine doesn't have " +
               std::string(given.is_ip() ? "this address" : "an address of this name");
    }
    return raft::may_appear(error) ? "name lookup: " + error.message() : error.message();
}

}  // namespace

Expected<> OwnAddress::reserve_port(const std::string& option, Address& given) {
    RAFT_RETURN_IF_FAILED(find(option, given));
    const boost::asio::ip::tcp::endpoint any_port(acceptor_.local_endpoint().address(), 0);
    try {
        acceptor_.close();
        acceptor_.open(any_port.protocol());
        acceptor_.bind(any_port);
        acceptor_.set_option(boost::asio::socket_base::reuse_address(true));
    } catch (const boost::system::system_error& error) {
        return Error::unavailable("--" + option +
                                  ": can't get a free port: " + error.code().message());
    }
    given.port = acceptor_.local_endpoint().port();
    return {};
}

Expected<> OwnAddress::find(const std::string& option, const Address& given) {
    constexpr std::chrono::milliseconds pause{250};
    const auto give_up_at = std::chrono::steady_clock::now() + std::chrono::minutes(1);
    std::string logged;
    while (const auto error = raft::listen_on(given.host, given.port, acceptor_)) {
        const std::string reason = "--" + option + ": can't listen on " + given.text() + ": " +
                                   listen_failure(given, error);
        if (!raft::may_appear(error) || std::chrono::steady_clock::now() >= give_up_at) {
            const bool is_final = raft::is_not_here(error) && !raft::may_appear(error);
            return Error(is_final ? Error::Kind::invalid : Error::Kind::unavailable,
                         reason + "; choose another address");
        }
        if (reason != logged) {
            logged = reason;
            spdlog::warn("{}; waiting for the network", reason);
            notify_service_manager("STATUS=" + reason);
        }
        std::this_thread::sleep_for(pause);
    }
    if (!logged.empty()) {
        notify_service_manager("STATUS=");
    }
    const boost::asio::ip::address found = acceptor_.local_endpoint().address();
    ip_ = found.to_string();
    if (found.is_loopback() && !given.is_loopback()) {
        spdlog::warn(
            "--{0}: {1} is {2} on this machine, so other machines can't connect; correct "
            "/etc/hosts, or use --{0} [::]:{3} with --advertise-{0} {4}",
            option, given.host, ip_, given.port, given.text());
    }
    return {};
}

}  // namespace cairn::server
