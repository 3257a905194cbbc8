<?php
define('DB_HOST', getenv('WORDPRESS_DB_HOST'));
define('DB_PASSWORD', 'of-the-blog');
define('DISABLE_WP_CRON', true);
define('WP_HTTP_BLOCK_EXTERNAL', true);
