// The base of objects that stand in a boost::intrusive::list and leave it when they are destroyed.
#pragma once

#include <boost/intrusive/list.hpp>

namespace cairn::server {

using AutoUnlinkHook =
    boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;

template <class T>
using AutoUnlinkList = boost::intrusive::list<T, boost::intrusive::base_hook<AutoUnlinkHook>,
                                              boost::intrusive::constant_time_size<false>>;

}  // namespace cairn::server
