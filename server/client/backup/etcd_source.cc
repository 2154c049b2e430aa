#include "server/client/backup/etcd_source.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string_view>

#include <google/protobuf/util/json_util.h>
#include <spdlog/fmt/fmt.h>

#include "etcdserverpb/rpc.pb.h"
#include "fsm/text.h"
#include "server/base/printable.h"
#include "server/client/api/call.h"
#include "server/client/api/http_client.h"
#include "server/client/session/session.h"
#include "server/client/terminal/output.h"
#include "server/tools/etcd_users.h"

namespace cairn::client {
namespace {

// Functions that return false have set error().
class EtcdSource {
 public:
    EtcdSource(const server::Endpoint& etcd, const Connection& connection)
        : endpoint_(etcd),
          client_(
              {.ca = connection.ca, .certificate = connection.certificate, .key = connection.key}),
          timeout_(connection.has_timeout ? connection.timeout : std::chrono::seconds(60)) {}

    bool read(EtcdState& state) { return sign_in() && begin(state) && read_all(state); }
    const std::string& error() const { return error_; }
    void warn_of_users();

 private:
    bool call(std::string_view path, const google::protobuf::Message& request,
              google::protobuf::Message& response);
    bool fail(const std::string& reason) {
        error_ = endpoint_.url() + ": " + server::printable(reason);
        return false;
    }
    bool sign_in();
    bool read_revision(etcdserverpb::ResponseHeader& header);
    bool begin(EtcdState& state);
    bool read_all(EtcdState& state);
    bool read_leases(EtcdState& state);
    bool read_keys(EtcdState& state);
    bool add_key(const mvccpb::KeyValue& found, EtcdState& state);

    server::Endpoint endpoint_;
    server::HttpClient client_;
    std::chrono::milliseconds timeout_;
    std::string token_;
    std::size_t last_bytes_ = 0;  // the size of the last response
    std::string error_;
};

bool EtcdSource::call(std::string_view path, const google::protobuf::Message& request,
                      google::protobuf::Message& response) {
    namespace util = google::protobuf::util;
    server::HttpQuestion question{.method = "POST", .target = "/v3" + std::string(path)};
    util::JsonPrintOptions printing;
    printing.preserve_proto_field_names = true;
    if (!util::MessageToJsonString(request, &question.body, printing).ok()) {
        return fail("can't encode a request for " + question.target);
    }
    if (!token_.empty()) {
        question.headers.emplace_back("Authorization", token_);
    }
    const server::HttpReply reply =
        client_.ask(endpoint_, question, {.timeout = timeout_, .answer_bytes_max = INT32_MAX});
    if (!reply.failure.empty()) {
        return fail(reply.failure);
    }
    const std::string message =
        reply.status == 200 ? "" : string_of(parse_json(reply.body), "message");
    if (message.find("user name is empty") != std::string::npos) {
        return fail("etcd needs a user; set ETCDCTL_USER=NAME:PASSWORD");
    }
    if (!message.empty()) {
        return fail(message);
    }
    util::JsonParseOptions parsing;
    parsing.ignore_unknown_fields = true;
    last_bytes_ = reply.body.size();
    response.Clear();
    return (reply.status == 200 &&
            util::JsonStringToMessage(reply.body, &response, parsing).ok()) ||
           fail(fmt::format("{} answered with status {}, but not like etcd 3.4 or later; check "
                            "http:// or https://, and "
                            "--enable-grpc-gateway",
                            question.target, reply.status));
}

bool EtcdSource::sign_in() {
    const char* const variable = std::getenv("ETCDCTL_USER");
    std::string user = variable == nullptr ? "" : variable;
    if (user.empty()) {
        return true;
    }
    if (const char* const password = std::getenv("ETCDCTL_PASSWORD")) {
        user += std::string(":") + password;
    }
    const std::size_t colon = user.find(':');
    if (colon == std::string::npos || !fsm::is_valid_utf8(user)) {
        return fail("ETCDCTL_USER must be NAME:PASSWORD");
    }
    etcdserverpb::AuthenticateRequest request;
    request.set_name(user.substr(0, colon));
    request.set_password(user.substr(colon + 1));
    etcdserverpb::AuthenticateResponse response;
    if (!call("/auth/authenticate", request, response)) {
        return false;
    }
    token_ = response.token();
    return std::ranges::all_of(token_, [](char c) { return c > ' ' && c < '\x7f'; }) ||
           fail("the token that it gave out can't be sent");
}

void EtcdSource::warn_of_users() {
    server::HttpQuestion question{.method = "POST", .target = "/v3/auth/user/list"};
    question.body = "{}";
    if (!token_.empty()) {
        question.headers.emplace_back("Authorization", token_);
    }
    const Json list = parse_json(client_.ask(endpoint_, question, {.timeout = timeout_}).body);
    std::vector<std::string> users;
    for (const Json& user : member_of(list, "users")) {
        users.push_back(user.is_string() ? user.get<std::string>() : "");
    }
    if (!users.empty() || !token_.empty()) {
        complain("warning: " +
                 server::lost_users_warning(std::move(users),
                                            "--from-etcd can't carry them, but a snapshot can"));
    }
}

bool EtcdSource::read_revision(etcdserverpb::ResponseHeader& header) {
    etcdserverpb::RangeRequest request;
    request.set_key(std::string(1, '\0'));
    request.set_count_only(true);
    etcdserverpb::RangeResponse response;
    if (!call("/kv/range", request, response)) {
        return false;
    }
    header = response.header();
    return true;
}

bool EtcdSource::begin(EtcdState& state) {
    etcdserverpb::ResponseHeader header;
    if (!read_revision(header)) {
        return false;
    }
    state.cluster_id = std::max<std::uint64_t>(header.cluster_id(), 1);
    const std::string error = state.begin(header.revision());
    return error.empty() || fail(error);
}

bool EtcdSource::read_all(EtcdState& state) {
    etcdserverpb::ResponseHeader header;
    if (!read_leases(state) || !read_keys(state) || !read_revision(header)) {
        return false;
    }
    state.later_revision = static_cast<fsm::Index>(header.revision());
    return true;
}

// Call this after the revision is chosen, so that a key's lease is either found or has ended.
bool EtcdSource::read_leases(EtcdState& state) {
    etcdserverpb::LeaseLeasesResponse all;
    if (!call("/lease/leases", etcdserverpb::LeaseLeasesRequest(), all)) {
        return false;
    }
    for (const etcdserverpb::LeaseStatus& lease : all.leases()) {
        etcdserverpb::LeaseTimeToLiveRequest request;
        request.set_id(lease.id());
        etcdserverpb::LeaseTimeToLiveResponse response;
        if (!call("/lease/timetolive", request, response)) {
            return false;
        }
        if (response.grantedttl() > 0) {
            state.add_lease(lease.id(), response.grantedttl());
        }
    }
    return true;
}

// etcd counts the rest of the range for each page, so pages are as large as their values allow.
bool EtcdSource::read_keys(EtcdState& state) {
    constexpr std::size_t page_bytes = std::size_t{8} << 20;
    constexpr std::int64_t page_keys_max = 10'000;
    etcdserverpb::RangeRequest request;
    request.set_key(std::string(1, '\0'));
    request.set_range_end(request.key());
    request.set_revision(static_cast<std::int64_t>(state.machine.applied_index()));
    request.set_limit(16);
    for (etcdserverpb::RangeResponse page;;) {
        if (!call("/kv/range", request, page)) {
            return false;
        }
        for (const mvccpb::KeyValue& found : page.kvs()) {
            if (found.key() < request.key()) {
                return fail("its keys are not in order");
            }
            if (!add_key(found, state)) {
                return false;
            }
            request.set_key(found.key() + '\0');
        }
        if (!page.more() || page.kvs().empty()) {
            return !page.more() || fail("it says that there are more keys, but sends none");
        }
        request.set_limit(last_bytes_ < page_bytes ? std::min(2 * request.limit(), page_keys_max)
                                                   : (request.limit() + 1) / 2);
    }
}

bool EtcdSource::add_key(const mvccpb::KeyValue& found, EtcdState& state) {
    if (found.lease() != 0 && !state.has_lease(found.lease())) {
        return true;  // the key was just deleted with its lease
    }
    const std::string error = state.add_key(server::EtcdKey::of(found));
    return error.empty() || fail(error);
}

}  // namespace

server::ParseResult<EtcdState> read_etcd(const server::Endpoint& etcd,
                                         const Connection& connection) {
    EtcdSource source(etcd, connection);
    EtcdState state;
    if (!source.read(state)) {
        return server::parse_error(source.error());
    }
    const fsm::Index revision = state.machine.applied_index();
    std::fputs(fmt::format("read {} keys and {} leases at revision {}\n", state.keys, state.leases,
                           revision)
                   .c_str(),
               stderr);
    source.warn_of_users();
    if (state.later_revision != revision) {
        complain(
            fmt::format("warning: etcd has gone on to revision {}; the backup lacks those "
                        "changes. Stop its clients first if they matter",
                        state.later_revision));
    }
    return state;
}

}  // namespace cairn::client
