-- Two customers with an order each. Deleting the second cascades.
INSERT INTO `customers` (`name`) VALUES ('Ana'), ('Ben');
INSERT INTO `orders` (`customer`) VALUES (1), (2);--> statement-breakpoint
INSERT INTO `items` (`order`) VALUES (1), (2);--> statement-breakpoint
DELETE FROM `customers` WHERE `name` = 'Ben';
