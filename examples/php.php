<?php
$cache = new Redis();
$cache->connect('localhost', 6379, 5);
$cache->setOption(Redis::OPT_READ_TIMEOUT, 5);

$cache->setex('user:7', 60, 'Ada');
echo $cache->get('user:7'), "\n"; // Ada
echo $cache->incr('visits'), "\n"; // 1
$cache->setOption(Redis::OPT_SCAN, Redis::SCAN_RETRY);
while ($keys = $cache->scan($cursor, 'user:*')) echo implode("\n", $keys), "\n"; // user:7
